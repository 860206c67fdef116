// The relay of ../README.md, with AMQP.Net Lite.
using Amqp;

var client = new Connection(new Address(args[0]));
var session = new Session(client);
var inbox = new ReceiverLink(session, "inbox", args[1]);
var outbox = new SenderLink(session, "outbox", args[2]);
inbox.SetCredit(4, true);

Message job;
while (!"stop".Equals((job = inbox.Receive()).Body))
{
    outbox.Send(Transform(job.Body));
    inbox.Accept(job);
}
inbox.Accept(job);

if (inbox.Receive(TimeSpan.FromMilliseconds(200)) != null)
    throw new Exception("A message arrived after stop.");
inbox.Close();
client.Close();

static Message Transform(object body)
{
    if (body is string text)
        return new Message(text.ToUpperInvariant());
    var data = (byte[])((byte[])body).Clone();
    Array.Reverse(data);
    return new Message { BodySection = new Amqp.Framing.Data { Binary = data } };
}
