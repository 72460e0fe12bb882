/*
 * kafka_tls.c
 *	  What OpenSSL's errors and a broker's TLS alerts mean, in words.
 */
#include <librdkafka/rdkafka.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/client/kafka_conf.h"
#include "kafka/wire/kafka_tls.h"

int
tk_give_password(char *buf, int size, int rwflag, void *password)
{
	int			len;

	if (password == NULL)
		return -1;
	len = (int) strlen(password);
	if (len > size)
		return -1;
	memcpy(buf, password, (size_t) len);
	return len;
}

const char *
tk_certificate_problem(int x509_error)
{
	return X509_verify_cert_error_string(x509_error);
}

/*
 * Explains a broker's TLS alert, using our certificate.  The alert alone says
 * little: brokers written in Java send "bad certificate" if there is none at
 * all, and "certificate unknown" if it has expired.
 */
static const char *
explain_alert(const X509 *ours, int alert)
{
	if (((alert < SSL_AD_BAD_CERTIFICATE || alert > SSL_AD_ACCESS_DENIED) && alert != SSL_AD_CERTIFICATE_REQUIRED) ||
		alert == SSL_AD_ILLEGAL_PARAMETER)
		return NULL;
	if (ours == NULL)
		return "the broker wants a client certificate, and none is set (ssl.certificate.pem)";
	if (X509_cmp_current_time(X509_get0_notAfter(ours)) < 0)
		return "the client certificate (ssl.certificate.pem) has expired";
	return "the broker does not accept the client certificate (ssl.certificate.pem)";
}

const char *
tk_tls_alert_means(SSL_CTX *tls, int alert)
{
	return explain_alert(SSL_CTX_get0_certificate(tls), alert);
}

const char *
tk_alert_means(const rd_kafka_conf_t *conf, int alert)
{
	char	   *pem = tk_conf_get(conf, "ssl.certificate.pem");
	char	   *location = tk_conf_get(conf, "ssl.certificate.location");
	BIO		   *bio = pem ? BIO_new_mem_buf(pem, -1) : location ? BIO_new_file(location, "r") : NULL;
	X509	   *cert = bio ? PEM_read_bio_X509(bio, NULL, tk_give_password, NULL) : NULL;
	char	   *keystore = tk_conf_get(conf, "ssl.keystore.location");
	const char *meaning = cert == NULL && keystore != NULL && keystore[0] != '\0' ? NULL : explain_alert(cert, alert);

	free(keystore);
	X509_free(cert);
	BIO_free(bio);
	free(location);
	free(pem);
	ERR_clear_error();
	return meaning;
}
