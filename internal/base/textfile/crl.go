package textfile

import (
	"crypto/x509"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// RevocationLists returns the certificate revocation lists of a PEM or DER file, at least one. It does not check their signatures.
func RevocationLists(data []byte) ([]*x509.RevocationList, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	var encoded [][]byte
	for _, b := range blocks {
		if b.Type == "X509 CRL" {
			encoded = append(encoded, b.Bytes)
		}
	}
	if len(encoded) == 0 {
		encoded = [][]byte{data}
	}
	lists := make([]*x509.RevocationList, len(encoded))
	for i, der := range encoded {
		if lists[i], err = ParseRevocationList(der); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

// ParseRevocationList is x509.ParseRevocationList, but also accepts version 1, which "openssl ca -gencrl" writes without a crlnumber.
// Such a list only lacks the version field (RFC 5280 §5.1). So a copy with that field is parsed, and the result gets the original
// bytes, which the signature covers.
func ParseRevocationList(der []byte) (*x509.RevocationList, error) {
	input := cryptobyte.String(der)
	var rest, signed, fields cryptobyte.String
	if !input.ReadASN1(&rest, asn1.SEQUENCE) || !rest.ReadASN1Element(&signed, asn1.SEQUENCE) {
		return x509.ParseRevocationList(der)
	}
	if element := signed; !element.ReadASN1(&fields, asn1.SEQUENCE) || fields.PeekASN1Tag(asn1.INTEGER) {
		return x509.ParseRevocationList(der)
	}
	const version2 = 1
	var b cryptobyte.Builder
	b.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1Int64(version2)
			b.AddBytes(fields)
		})
		b.AddBytes(rest)
	})
	withVersion, err := b.Bytes()
	if err != nil {
		return nil, err
	}
	list, err := x509.ParseRevocationList(withVersion)
	if err != nil {
		return nil, err
	}
	list.Raw, list.RawTBSRevocationList = der, signed
	return list, nil
}
