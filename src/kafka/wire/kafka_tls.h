/*
 * kafka_tls.h
 *	  What OpenSSL's errors and a broker's TLS alerts mean, in words.
 */
#ifndef TK_KAFKA_TLS_H
#define TK_KAFKA_TLS_H

#include <openssl/ssl.h>

struct rd_kafka_conf_s;

/* Returns OpenSSL's reason for not trusting a certificate. */
extern const char *tk_certificate_problem(int x509_error);

/*
 * Explains a TLS alert that a broker has sent.  Returns NULL if the alert isn't
 * about our certificate, which is that of the configuration or of the SSL_CTX.
 */
extern const char *tk_alert_means(const struct rd_kafka_conf_s *conf, int alert);
extern const char *tk_tls_alert_means(SSL_CTX *tls, int alert);

/*
 * Passes the password of a key to OpenSSL.  This callback is always set,
 * because OpenSSL's default asks for the password on the terminal.
 */
extern int	tk_give_password(char *buf, int size, int rwflag, void *password);

#endif							/* TK_KAFKA_TLS_H */
