size = "from the module"
