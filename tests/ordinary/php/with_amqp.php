<?php
// PHP's extension amqp, the library below Symfony Messenger. Its publisher uses no confirms and never reads, so only a
// failed write tells it that its connection has ended. It then reconnects and repeats that publish.

function report(string $line): void
{
    fwrite(STDOUT, "$line\n");
}

function open_queue(): AMQPQueue
{
    $url = parse_url(getenv('AMQP_URL'));
    $tls = $url['scheme'] === 'amqps' ? ['cacert' => getenv('SSL_CERT_FILE')] : [];
    $login = ['login' => urldecode($url['user']), 'password' => urldecode($url['pass'])];
    $connection = new AMQPConnection(['host' => $url['host'], 'port' => $url['port'], ...$login, ...$tls]);
    $connection->connect();
    $queue = new AMQPQueue(new AMQPChannel($connection));
    $queue->setName(getenv('QUEUE'));
    $queue->setFlags(AMQP_DURABLE);
    $queue->declareQueue();
    report('ready');
    return $queue;
}

function work(AMQPQueue $queue): void
{
    $queue->consume(function (AMQPEnvelope $message) use ($queue) {
        [$id, $seconds] = explode(' ', $message->getBody());
        report("started $id");
        usleep((int) ($seconds * 1e6));
        report("finished $id");
        $queue->ack($message->getDeliveryTag());
    });
}

function publish(AMQPQueue $queue): void
{
    static $line = null;
    $exchange = new AMQPExchange($queue->getChannel());
    while (($line ??= fgets(STDIN)) !== false) {
        $exchange->publish(rtrim($line), $queue->getName(), AMQP_NOPARAM, ['delivery_mode' => 2]);
        report('sent ' . strtok($line, ' '));
        $line = null;
    }
    exit;
}

while (true) {
    try {
        $argv[1](open_queue());
    } catch (AMQPException $error) {
        report("disconnected {$error->getMessage()}");
        sleep(1);
    }
}
