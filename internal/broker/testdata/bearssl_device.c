/* A TLS client with the smallest buffer that BearSSL allows, which makes it ask for records of 512 bytes.
 * File descriptor 3 is a blocking socket. Standard input has the server's P-256 key, followed by the bytes to send.
 * The server's data goes to standard output. */
#include <bearssl.h>
#include <stdio.h>
#include <unistd.h>

enum { SOCKET = 3, KEY_SIZE = 65, RECORD = 512, OVERHEAD = BR_SSL_BUFSIZE_MONO - 16384 };

static int read_socket(void *unused, unsigned char *data, size_t size) {
	int n = read(SOCKET, data, size);
	return n > 0 ? n : -1;
}

static int write_socket(void *unused, const unsigned char *data, size_t size) {
	return write(SOCKET, data, size);
}

int main(void) {
	static unsigned char input[1024], records[RECORD + OVERHEAD], data[RECORD];
	size_t size = fread(input, 1, sizeof input, stdin);
	br_ec_public_key key = {BR_EC_secp256r1, input, KEY_SIZE};
	br_ssl_client_context client;
	br_x509_minimal_context replaced;
	br_x509_knownkey_context verifier;
	br_sslio_context io;

	br_ssl_client_init_full(&client, &replaced, NULL, 0);
	br_x509_knownkey_init_ec(&verifier, &key, BR_KEYTYPE_SIGN);
	br_ssl_engine_set_x509(&client.eng, &verifier.vtable);
	br_ssl_engine_set_buffer(&client.eng, records, sizeof records, 0);
	br_ssl_client_reset(&client, NULL, 0);
	br_sslio_init(&io, &client.eng, read_socket, NULL, write_socket, NULL);

	br_sslio_write_all(&io, input + KEY_SIZE, size - KEY_SIZE);
	br_sslio_flush(&io);
	for (int n; (n = br_sslio_read(&io, data, sizeof data)) > 0;) {
		fwrite(data, 1, n, stdout);
		fflush(stdout);
	}
	fprintf(stderr, "BearSSL ended with error %d\n", br_ssl_engine_last_error(&client.eng));
	return 1;
}
