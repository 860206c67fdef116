// The relay of ../README.md, with fe2o3-amqp.
use fe2o3_amqp::link::receiver::CreditMode;
use fe2o3_amqp::types::messaging::{AmqpValue, Body, Message};
use fe2o3_amqp::types::primitives::{Binary, Value};
use fe2o3_amqp::{Receiver, Sender};

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn relay_until_stop(inbox: &mut Receiver, outbox: &mut Sender) -> Outcome {
    loop {
        let job = inbox.recv::<Body<Value>>().await?;
        let state = match job.body() {
            Body::Value(AmqpValue(Value::String(text))) if text == "stop" => {
                return Ok(inbox.accept(&job).await?);
            }
            Body::Value(AmqpValue(Value::String(text))) => outbox.send(text.to_uppercase()).await?,
            Body::Data(sections) => {
                let reversed: Vec<u8> = sections[0].0.iter().rev().copied().collect();
                outbox.send(Message::builder().data(Binary::from(reversed)).build()).await?
            }
            _ => return Err("The body is neither text nor data.".into()),
        };
        state.accepted_or("The server did not accept the result.")?;
        inbox.accept(&job).await?;
    }
}

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().collect();
    let mut client = fe2o3_amqp::Connection::open("relay", &arguments[1][..]).await?;
    let mut session = fe2o3_amqp::Session::begin(&mut client).await?;
    let inbox = Receiver::builder().name("inbox").source(&arguments[2][..]);
    let mut inbox = inbox.credit_mode(CreditMode::Auto(4)).attach(&mut session).await?;
    let mut outbox = Sender::attach(&mut session, "outbox", &arguments[3][..]).await?;

    relay_until_stop(&mut inbox, &mut outbox).await?;
    let brief = std::time::Duration::from_millis(200);
    if tokio::time::timeout(brief, inbox.recv::<Body<Value>>()).await.is_ok() {
        return Err("The receive after stop did not time out.".into());
    }

    outbox.close().await?;
    inbox.close().await?;
    session.end().await?;
    Ok(client.close().await?)
}
