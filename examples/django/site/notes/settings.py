import os

# DATABASE is written as psql takes it: "host=127.0.0.1 dbname=notes user=notes".
place = dict(part.split("=", 1) for part in os.environ["DATABASE"].split())

DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": place.get("dbname"),
        "USER": place.get("user"),
        "PASSWORD": os.environ.get("PGPASSWORD", ""),
        "HOST": place.get("host", ""),
        "PORT": place.get("port", ""),
    }
}
TITLE = os.environ.get("TITLE", "Notes")
INSTALLED_APPS = ["notes"]
ROOT_URLCONF = "notes.urls"
ALLOWED_HOSTS = ["*"]
SECRET_KEY = "this site signs nothing"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True
