# The console's files, which are embedded in holdfastd (see src/admin) and served under their base names.
console_files = \
	src/console/access.js \
	src/console/api.js \
	src/console/audit.js \
	src/console/charts.js \
	src/console/connect.js \
	src/console/connection.js \
	src/console/consumers.js \
	src/console/create.js \
	src/console/credentials.js \
	src/console/dead-letters.js \
	src/console/dom.js \
	src/console/format.js \
	src/console/icon.svg \
	src/console/index.html \
	src/console/json.js \
	src/console/keyboard.js \
	src/console/main.js \
	src/console/message.js \
	src/console/messages.js \
	src/console/overview.js \
	src/console/parts.js \
	src/console/problems.js \
	src/console/queue.js \
	src/console/queues.js \
	src/console/quotas.js \
	src/console/replay.js \
	src/console/tags.js \
	src/console/tasks.js \
	src/console/screen.js \
	src/console/search.js \
	src/console/settings.js \
	src/console/sign-in.js \
	src/console/snippets.js \
	src/console/style.css \
	src/console/subscriptions.js \
	src/console/test-message.js \
	src/console/topics.js \
	src/console/uplot/uPlot.esm.js \
	src/console/uplot/uPlot.min.css
EXTRA_DIST += src/console/README.md src/console/uplot/LICENSE
