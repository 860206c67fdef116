# The console. These files are compiled into holdfastd (src/admin).
console_files = src/console/index.html
