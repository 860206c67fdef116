/* Door: what requests to the admin port mean, holdfast-admin(7). Pure; on the network
 * threads.
 *
 *   request ──► door ──inquiry──► http_dispatch.h ──command──► admin/dispatch.h ──► the leader
 *                │
 *                └──► a file of the console, or a refusal
 *
 * Every node serves this port itself, so that there is something to look at when there is no
 * leader. Without a good access key nothing reaches the core. */
#ifndef HF_ADMIN_HTTP_API_H
#define HF_ADMIN_HTTP_API_H

#include "protocol/http/exchange.h"

const struct http_handler *admin_http_handler(void);

#endif
