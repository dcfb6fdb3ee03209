greeting = "hello from staging"
count    = 1
