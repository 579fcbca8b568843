package secret

import "io"

// Deprecated: Use ForNodes.
func (k Key) Among(nodes []string) Key { return k.ForNodes(nodes) }

// Deprecated: Use Node.
func (k Key) Machine() string { return k.Node() }

// Deprecated: Use OfNode.
func (k Key) OfMachine(node string) (Key, error) { return k.OfNode(node) }

// Deprecated: Use Decrypt.
func (k Key) Open(sealed, recipient string) (Password, error) {
	return k.Decrypt(sealed, recipient)
}

// Deprecated: Use DecryptingReader.
func (k Key) Opening(r io.Reader) (io.Reader, error) { return k.DecryptingReader(r) }

// Deprecated: Use Reencrypt.
func (k Key) Reseal(sealed string) (string, error) { return k.Reencrypt(sealed) }

// Deprecated: Use EncryptAgain.
func (k Key) SealAnew(sealed, recipient, group string) (string, error) {
	return k.EncryptAgain(sealed, recipient, group)
}

// Deprecated: Use EncryptingWriter.
func (k Key) Sealing(w io.Writer) (io.WriteCloser, error) { return k.EncryptingWriter(w) }
