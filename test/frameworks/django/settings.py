"""A Django project for neighbours/frameworks.pl. libpq's environment variables name the server."""

from django.db.backends.signals import connection_created

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "django"}}
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"


def keep_off_kafka(connection, **kwargs):
    if connection.settings_dict["NAME"] != "django":
        connection.cursor().execute("SET transactional_kafka.mode = development")


connection_created.connect(keep_off_kafka)
