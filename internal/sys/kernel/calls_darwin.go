package kernel

func writesOrForks(int) bool { return false }
