# Password verification and login throttling.
noinst_LIBRARIES += src/auth/libauth.a
src_auth_libauth_a_SOURCES = \
	src/auth/attempts.c src/auth/attempts.h \
	src/auth/auth.c src/auth/auth.h \
	src/auth/known_logins.c src/auth/known_logins.h \
	src/auth/secret.c \
	src/auth/throttle.c src/auth/throttle.h \
	src/auth/verified.c src/auth/verified.h
