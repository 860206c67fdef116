"""A Django site with the README's view, and with a view that queries the database."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse
from django.urls import path
from views import sign_up


def query(request):
    connection.cursor().execute("select 1")
    return HttpResponse()


database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
apps = ["django.contrib.auth", "django.contrib.contenttypes"]  # their models create a connection at startup
middleware = ["django.middleware.csrf.CsrfViewMiddleware"]  # as in a new project
settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": database},
    INSTALLED_APPS=apps,
    MIDDLEWARE=middleware,
)
urlpatterns = [path("signups", sign_up), path("query", query)]
application = get_wsgi_application()
