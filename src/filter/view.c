/* Initializes and frees the view through which filters read a message. The view's tables of decoded
 * fields are created later, when a predicate first needs them. */
#include "filter/view.h"

#include "filter/fields.h"
#include "filter/properties.h"

void
filter_view_init(struct filter_view *view, struct message_source source)
{
    *view = (struct filter_view){.source = source};
}

void
filter_view_fini(struct filter_view *view)
{
    fields_free(view->attributes);
    fields_free(view->body);
    properties_free(view->properties);
}
