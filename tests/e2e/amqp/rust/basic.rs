use std::collections::HashSet;
use std::time::Duration;

use fe2o3_amqp::link::delivery::Delivery;
use fe2o3_amqp::link::receiver::CreditMode;
use fe2o3_amqp::{Connection, Receiver, Sender, Session};
use fe2o3_amqp_types::definitions::SenderSettleMode;
use fe2o3_amqp_types::messaging::{Body, Message};
use fe2o3_amqp_types::primitives::Value;

const CHANNEL: &str = "amqp10.examples.basic";
const TOTAL: usize = 10;

fn amqp_url() -> String {
    std::env::var("KUBEMQ_AMQP_URL").unwrap_or_else(|_| "amqp://localhost:5672".to_string())
}

fn body_bytes(msg: &Message<Body<Value>>) -> Vec<u8> {
    match &msg.body {
        Body::Data(batch) => batch.iter().flat_map(|d| d.0.to_vec()).collect(),
        Body::Value(v) => match &v.0 {
            Value::Binary(b) => b.to_vec(),
            Value::String(s) => s.clone().into_bytes(),
            other => format!("{other:?}").into_bytes(),
        },
        _ => Vec::new(),
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let addr = format!("queues/{CHANNEL}"); // queues/ prefix → KubeMQ Queues pattern

    let mut connection = Connection::open("amqp10-examples-basic", amqp_url().as_str()).await?;
    let mut session = Session::begin(&mut connection).await?;

    // 1. Produce — pin SenderSettleMode::Unsettled (the connector rejects the AMQP
    //    default `mixed`); each send is at-least-once and blocks for the Accepted outcome.
    let mut sender = Sender::builder()
        .name("basic-send-receive-sender")
        .target(addr.as_str())
        .sender_settle_mode(SenderSettleMode::Unsettled)
        .attach(&mut session)
        .await?;
    for i in 0..TOTAL {
        let outcome = sender.send(format!("msg-{i:03}")).await?;
        if !outcome.is_accepted() {
            return Err(format!("send msg-{i:03}: unexpected outcome {outcome:?}").into());
        }
    }
    sender.close().await?;

    // 2. Consume — CreditMode::Auto(10) issues 10 credits and replenishes on settle;
    //    accept ⇒ AckRange ⇒ removed from the queue.
    let mut receiver = Receiver::builder()
        .name("basic-send-receive-receiver")
        .source(addr.as_str())
        .credit_mode(CreditMode::Auto(10))
        .attach(&mut session)
        .await?;
    let mut seen: HashSet<String> = HashSet::with_capacity(TOTAL);
    while seen.len() < TOTAL {
        let delivery: Delivery<Body<Value>> = receiver.recv().await?;
        let body = String::from_utf8_lossy(&body_bytes(delivery.message())).into_owned();
        receiver.accept(&delivery).await?;
        seen.insert(body);
    }
    println!("consumed and accepted {} messages", seen.len());

    // 3. Assert the queue is empty — a further recv must time out.
    if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_secs(2), receiver.recv::<Body<Value>>()).await {
        return Err("expected an empty queue".into());
    }

    receiver.close().await?;
    session.end().await?;
    connection.close().await?;
    Ok(())
}
