# Password verification and login throttling.
noinst_LIBRARIES += src/auth/libauth.a
src_auth_libauth_a_SOURCES = \
	src/auth/auth.c src/auth/auth.h \
	src/auth/secret.c \
	src/auth/throttle.c src/auth/throttle.h
