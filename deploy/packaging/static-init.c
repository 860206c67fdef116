/* Adapts the statically linked programs of deploy/packaging/archive to the system that runs them.
 *
 * Their glibc and OpenSSL are Debian's. Both would load the plugins that the system's configuration
 * names, and a plugin that was built for another glibc can crash the program. Debian's OpenSSL also
 * looks for trusted CAs only where Debian has them. */
#include <openssl/crypto.h>

#include <nss.h>
#include <stdlib.h>
#include <unistd.h>

/* These are the sources that glibc contains itself. They replace those in /etc/nsswitch.conf. */
static void
use_builtin_name_services(void)
{
    static const char *const local[] = {"passwd", "group", "initgroups", "services"};
    for (size_t i = 0; i < sizeof local / sizeof local[0]; i++)
        (void)__nss_configure_lookup(local[i], "files");
    (void)__nss_configure_lookup("hosts", "files dns");
}

/* Sets SSL_CERT_FILE to the system's file of trusted CAs, unless the user has set it. */
static void
find_trusted_cas(void)
{
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine and Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora and Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (access(files[i], R_OK) == 0)
            (void)setenv("SSL_CERT_FILE", files[i], 0);
    }
}

__attribute__((constructor)) static void
adapt_to_system(void)
{
    use_builtin_name_services();
    find_trusted_cas();
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}
