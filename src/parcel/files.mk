# Plain data that threads pass each other.
noinst_LIBRARIES += src/parcel/libparcel.a
src_parcel_libparcel_a_SOURCES = \
	src/parcel/failure.c src/parcel/failure.h \
	src/parcel/access.c src/parcel/access.h \
	src/parcel/attach.h \
	src/parcel/call.c src/parcel/call.h \
	src/parcel/codec.c src/parcel/codec.h \
	src/parcel/inquiry.h \
	src/parcel/item.c src/parcel/item.h src/parcel/item_down.c src/parcel/item_up.c \
	src/parcel/parcel.c src/parcel/parcel.h \
	src/parcel/story.h
