//! Runs seven use cases under the prefix `/examples/`: `cargo run --example use_cases [ENDPOINT]`.

mod cases;

use etch_client::{Client, Error};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let endpoint = std::env::args().nth(1).unwrap_or_else(|| "localhost:2379".to_owned());
    cases::run_all(&Client::connect([endpoint]).await?).await?;
    println!("all use cases passed");
    Ok(())
}
