package fleet

// Openness is a group's stage in giving its default user a password. It is empty once every server requires one, and
// never goes back.
type Openness string

// The stages of a group that was adopted without a password. It has a generated password from the start, which its servers
// accept, like any other, if it comes with the user name.
const (
	// DefaultOpen means that the servers accept clients without a password.
	DefaultOpen Openness = "open"
	// DefaultClosing means that some servers may still do so.
	DefaultClosing Openness = "closing"
)

// OpensDefault reports whether the spec lets clients connect to the servers without a password.
func (g GroupSpec) OpensDefault() bool { return g.DefaultUser != nil && g.DefaultUser.Open }

// Opened returns a copy of d, which may be nil, with Open set.
func (d *DefaultUserSpec) Opened() *DefaultUserSpec {
	if d == nil {
		return &DefaultUserSpec{Open: true}
	}
	return &DefaultUserSpec{Commands: d.Commands, Open: true}
}

// Openness returns the stage of the default user. u may be nil.
func (u *Users) Openness() Openness {
	if u == nil {
		return ""
	}
	return u.Open
}

// OpenWarning is shown for as long as a group's servers accept clients without a password.
const OpenWarning = "the servers require no password, so anyone who can reach them can read and change everything, and " +
	"proxies do not serve the group; give its clients a [[group.user]], then remove open from [group.default_user]"

func (v *validator) openDefault(path string, g GroupSpec) {
	switch at := path + ".default_user.open"; {
	case !g.OpensDefault():
	case g.Site != nil:
		v.errorf(at, "a second site requires a password; remove this line and apply the spec before you add [group.site]")
	case g.IsSynchronous():
		v.errorf(at, "synchronous durability requires a proxy, which serves only groups with a password; remove this line and "+
			"apply the spec before you change the durability")
	default:
		v.warnf(at, "%s", OpenWarning)
	}
}
