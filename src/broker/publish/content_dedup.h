/* Derives deduplication ids from message bodies, for the setting content-dedup. Core thread
 * only. */
#ifndef HF_BROKER_CONTENT_DEDUP_H
#define HF_BROKER_CONTENT_DEDUP_H

struct broker;
struct publish_fields;

/* Gives a publish the hash of its body as its deduplication id, and charges the work. Replaces
 * publish->body with a blob that also holds the id. Does nothing if the publish already has an id
 * or has durability 0. */
void content_dedup_set_id(struct broker *b, struct publish_fields *publish);

#endif
