package sqltx

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// sealedPrefix starts a sealed result. No JSON value starts with its first byte, so release 0.8.0 reports an error
// instead of reading an empty result.
const sealedPrefix = "sealed1:"

// seal encrypts and authenticates the result of one step of one claim (S1, S2).
type seal struct{ cipher.AEAD }

func newSeal(secret, keyHash string) (seal, error) {
	key := sha256.Sum256([]byte(keyHash + secret))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return seal{}, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	return seal{gcm}, err
}

// close returns text that needs no escaping in a SQL string.
func (s seal) close(result []byte) string {
	return sealedPrefix + base64.StdEncoding.EncodeToString(s.Seal(nil, nil, result, nil))
}

// open reports false if stored was not sealed with the same secret and key.
func (s seal) open(stored string) ([]byte, bool) {
	sealed, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(stored, sealedPrefix))
	if err != nil {
		return nil, false
	}
	result, err := s.Open(nil, nil, sealed, nil)
	return result, err == nil
}
