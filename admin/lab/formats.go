package lab

// engineDir exists only in the labs of earlier releases.
const engineDir = "engine"
