package message

// Proof says what the broker knew about a user name when it admitted the client. The numbers are stored.
type Proof uint8

// The values of Proof.
const (
	// ProofUnknown: an older version, an operator or an embedding program has accepted the name.
	ProofUnknown Proof = iota
	// Unchecked: the client could have sent any name.
	Unchecked
	// ByToken: the name itself is the credential, so the client's next one may be different.
	ByToken
	// Verified: the client has proved that the name is its own.
	Verified
)

// Login is a user name with its proof.
type Login struct {
	User
	Proof Proof
}

// ReservesAgainst reports whether a session whose last client had this login is closed to a client with another one.
func (l Login) ReservesAgainst(other Login) bool {
	isSameUser := l.User == other.User
	switch {
	case l.Name == "" || l.Proof == Unchecked:
		return false
	case l.Proof == ProofUnknown:
		return !isSameUser
	case l.Proof == ByToken && other.Proof == ByToken:
		return false
	}
	return !isSameUser || other.Proof == Unchecked
}
