/* One message of an image that is being loaded: whether it may stand where the image says,
 * beside all that was loaded before. For image_loader.c alone. */
#ifndef HF_QUEUE_IMAGE_MESSAGE_H
#define HF_QUEUE_IMAGE_MESSAGE_H

#include "queue/place.h"

/* Fills a new message from its frame, IMAGE_MESSAGE or (is_copy) IMAGE_COPY, and places
 * it. After a failure it is in no place. */
enum status image_message_load(struct state *s,
                               struct reader *r,
                               bool is_copy,
                               struct message *m) MUST_USE;

#endif
