//! `hansom payments`: compares the payments of the cluster with those of the payment services, and
//! emulates such a service.

use super::{NodeOption, QueryOptions, ToolError, address, finish, status_name};
use api::{Payment, PaymentStatus, Problem};
use api::{UrlPath, url_path};
use connectors::payments::{BadSettings, Providers};
use domain::payments::payment::REFUNDABLE_MS;
use domain::payments::provider::{
    IntentRef, Provider as _, ProviderError, StatementKind, StatementLine, StatementPage,
    StatementQuery,
};
use forwarding::clock::SystemClock;
use futures_util::future::join_all;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use node::print;
use proto::units::Clock as _;
use proto::{PaymentId, WallMs};
use reqwest::{Client, Method, StatusCode};
use serde::Serialize;
use services::config::{ConfigError, FileArgs};
#[cfg(feature = "tools")]
use sim_harness::payments::{EmulateArgs, emulate};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How long a node may take to respond. It may wait for the payment service.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);
/// Number of requests to the cluster at the same time.
const CONCURRENCY: usize = 16;
/// How often a request is tried, and the pause between two tries.
const TRIES: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of differences. More of them have one common cause.
const DIFFERENCES_MAX: usize = 1_000;
/// The difference of a charge whose intent is not the one of its payment.
const OTHER_INTENT: &str = "the card was charged twice, or by another payment intent";

/// The subcommands of `hansom payments`.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum PaymentsCommand {
    /// Compare the charges and refunds of the payment services with the payments of the cluster.
    ///
    /// It lists charges that the cluster does not know, double charges, and other amounts or
    /// states. Before that, the cluster looks up each of these payments. It also lists the failed
    /// refunds and the disputes of the last 120 days that the cluster had missed, and corrects
    /// them. Run it once a day.
    Reconcile(ReconcileArgs),
    #[cfg(feature = "tools")]
    Emulate(EmulateArgs),
}

/// The options of `hansom payments reconcile`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Exit status: 0 no difference, 1 differences, 2 not everything could be compared.

Examples:
  hansom payments reconcile --config hansom.toml
  hansom payments reconcile --config hansom.toml --from 2026-12-01 --to 2026-12-31 --json")]
pub(crate) struct ReconcileArgs {
    #[command(flatten)]
    pub(crate) file: FileArgs,
    /// First day, in UTC [default: yesterday]
    #[arg(long, value_name = "DAY")]
    pub(crate) from: Option<Date>,
    /// Last day, in UTC [default: today]
    #[arg(long, value_name = "DAY")]
    pub(crate) to: Option<Date>,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// Why not everything could be compared.
#[derive(Debug, thiserror::Error)]
enum ReconcileError {
    #[error(transparent)]
    Settings(#[from] BadSettings),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("there are no payment services; name the file of the nodes in --config")]
    NoServices,
    #[error("the days are not valid: {0}")]
    Days(#[from] jiff::Error),
    #[error("the first day, {0}, is after the last one, {1}; set --from and --to")]
    EmptyPeriod(Date, Date),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Tool(#[from] ToolError),
    #[error("there are more than 1000 differences; is this the right cluster?")]
    TooMany,
}

/// The result.
#[derive(Debug, Default, Serialize)]
struct Reconciliation {
    /// Number of charges and refunds that were compared.
    charges: u64,
    refunds: u64,
    differences: Vec<Difference>,
}

/// A payment on which a service and the cluster do not agree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Difference {
    payment_id: String,
    provider: String,
    provider_reference: String,
    what: String,
}

/// `hansom payments`.
pub(crate) async fn run_payments_command(command: PaymentsCommand) -> ExitCode {
    match command {
        PaymentsCommand::Reconcile(args) => {
            let name = "hansom payments reconcile";
            match reconcile(&args).await {
                Ok(result) => {
                    let differs = !result.differences.is_empty();
                    let printed = finish(name, &args.options, Ok::<_, ToolError>(result), table);
                    if differs { ExitCode::FAILURE } else { printed }
                }
                Err(error) => {
                    print::print_message(format_args!("{name}: {error}"));
                    ExitCode::from(2)
                }
            }
        }
        #[cfg(feature = "tools")]
        PaymentsCommand::Emulate(args) => {
            let Err(error) = emulate(args, Arc::new(SystemClock::new())).await;
            print::print_message(format_args!("hansom payments emulate: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn table(result: &Reconciliation) -> String {
    let Reconciliation { charges, refunds, differences } = result;
    let count = differences.len();
    let counts = format!("charges: {charges}, refunds: {refunds}, differences: {count}");
    if differences.is_empty() {
        return counts;
    }
    let rows = differences.iter().map(|difference| {
        let Difference { payment_id, provider, provider_reference, what } = difference.clone();
        [payment_id, format!("{provider} {provider_reference}"), what]
    });
    let list = print::list(["payment", "at the provider", "difference"], rows);
    format!("{list}\n{counts}")
}

/// Returns when the first day begins, and when the last one ends.
fn period(args: &ReconcileArgs, now: WallMs) -> Result<(WallMs, WallMs), ReconcileError> {
    let now = jiff::Timestamp::from_millisecond(i64::try_from(now.0).unwrap_or(i64::MAX))?;
    let today = now.to_zoned_datetime(TimeZone::UTC).date();
    let begins = |date: Date| -> Result<WallMs, jiff::Error> {
        let at = date.to_zoned_datetime(TimeZone::UTC)?.timestamp().as_millisecond();
        Ok(WallMs(u64::try_from(at).unwrap_or(0)))
    };
    let from = args.from.map_or_else(|| today.yesterday(), Ok)?;
    let to = args.to.unwrap_or(today);
    // Nothing would be compared, and so nothing would differ.
    if from > to {
        return Err(ReconcileError::EmptyPeriod(from, to));
    }
    Ok((begins(from)?, begins(to.tomorrow()?)?))
}

async fn reconcile(args: &ReconcileArgs) -> Result<Reconciliation, ReconcileError> {
    let clock = SystemClock::new();
    let (from, to) = period(args, clock.wall())?;
    let table = args.file.read()?.table("payments")?.ok_or(ReconcileError::NoServices)?;
    let providers = Providers::new(Arc::new(clock));
    providers.prepare(Some(table))?();
    let cluster = ClusterClient::new(&args.options.target)?;
    let mut result = Reconciliation::default();
    for provider in providers.names() {
        let wanted =
            |of, from| StatementQuery { provider: provider.clone(), of, from, to, after: None };
        let charges =
            fetch_statement_lines(&providers, wanted(StatementKind::Charges, from)).await?;
        result.charges += charges.len() as u64;
        cluster
            .compare(
                &providers,
                &provider,
                &charges,
                LineComparison::Agrees(check_charge),
                &mut result,
            )
            .await?;

        let mut refunded: BTreeMap<(PaymentId, String), StatementLine> = BTreeMap::new();
        for (payment, line) in
            fetch_statement_lines(&providers, wanted(StatementKind::Refunds, from)).await?
        {
            result.refunds += 1;
            let key = (payment, line.intent.clone());
            let known = refunded.get(&key).map_or(0, |known| known.minor);
            refunded.insert(key, StatementLine { minor: known + line.minor, ..line });
        }
        let refunded: Vec<_> =
            refunded.into_iter().map(|((payment, _), line)| (payment, line)).collect();
        cluster
            .compare(
                &providers,
                &provider,
                &refunded,
                LineComparison::Agrees(check_refunds),
                &mut result,
            )
            .await?;

        // Lists go by the day on which an object was created, and these change weeks later.
        let long_before = WallMs(from.0.saturating_sub(REFUNDABLE_MS));
        for of in [StatementKind::FailedRefunds, StatementKind::Disputes] {
            let reversed = fetch_statement_lines(&providers, wanted(of, long_before)).await?;
            cluster
                .compare(&providers, &provider, &reversed, LineComparison::Stays, &mut result)
                .await?;
        }
    }
    Ok(result)
}

/// Reads all pages of a statement, and returns the lines about payments of the cluster. The account
/// may have others.
async fn fetch_statement_lines(
    providers: &Providers,
    mut wanted: StatementQuery,
) -> Result<Vec<(PaymentId, StatementLine)>, ProviderError> {
    let mut own = Vec::new();
    loop {
        let StatementPage { lines, next } = fetch_statement_page(providers, &wanted).await?;
        own.extend(lines.into_iter().filter_map(|line| Some((line.payment?, line))));
        if next.is_none() {
            return Ok(own);
        }
        wanted.after = next;
    }
}

/// How a line of a statement is compared with its payment.
#[derive(Clone, Copy)]
enum LineComparison {
    /// The function returns the difference. One that a look-up ends does not count.
    Agrees(fn(&StatementLine, &Payment) -> Option<String>),
    /// A look-up must not change the sums of refunds and disputes.
    Stays,
}

/// Reads a page of a statement. The service may fail for a while.
async fn fetch_statement_page(
    providers: &Providers,
    wanted: &StatementQuery,
) -> Result<StatementPage, ProviderError> {
    let mut tries = 1;
    loop {
        match providers.statement(wanted.clone()).await {
            Err(
                ProviderError::Failed(_)
                | ProviderError::Lost(_)
                | ProviderError::Limited(_)
                | ProviderError::Unavailable(_),
            ) if tries < TRIES => {
                tries += 1;
                sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}

/// Returns true if the service confirms that all of a charge has been refunded, on whichever day.
async fn is_refunded(providers: &Providers, provider: &str, charge: &StatementLine) -> bool {
    let intent = IntentRef { provider: provider.to_owned(), intent: charge.intent.clone() };
    providers.returned(intent).await.is_ok_and(|it| it.refunded_minor >= charge.minor)
}

/// Compares a charge with the payment. Returns the difference, if there is one.
fn check_charge(line: &StatementLine, known: &Payment) -> Option<String> {
    if known.provider_reference.as_ref() != Some(&line.intent) {
        return Some(OTHER_INTENT.to_owned());
    }
    if (known.total_minor, &known.currency) != (line.minor, &line.currency) {
        let StatementLine { minor, currency, .. } = line;
        let Payment { total_minor, currency: own, .. } = known;
        return Some(format!(
            "{minor} {currency} were charged, not {total_minor} {own} (in minor units)"
        ));
    }
    let is_paid = known.status == PaymentStatus::Paid;
    (!is_paid)
        .then(|| format!("the card was charged, but the payment is {}", status_name(&known.status)))
}

/// Compares the sum of the refunds of these days with the payment. Earlier and later ones can make
/// the sum of the cluster larger. Another intent is judged by its charge.
fn check_refunds(line: &StatementLine, known: &Payment) -> Option<String> {
    if known.provider_reference.as_ref() != Some(&line.intent) {
        return None;
    }
    let at_provider = line.minor;
    let own = known.refunded_minor;
    (own < at_provider).then(|| format!("{at_provider} were refunded, but the cluster has {own}"))
}

/// Says what a look-up has changed. The event of the service that should have said it was lost.
fn describe_correction(before: &Payment, after: &Payment) -> Option<String> {
    let sums = |payment: &Payment| (payment.refunded_minor, payment.disputed_minor);
    let (refunded, disputed) = sums(after);
    let (had_refunded, had_disputed) = sums(before);
    (sums(after) != sums(before)).then(|| {
        format!(
            "{refunded} are refunded and {disputed} disputed, but the cluster had {had_refunded} \
             and {had_disputed}; it is corrected now"
        )
    })
}

/// A node of the cluster, for many requests.
struct ClusterClient<'a> {
    client: Client,
    target: &'a NodeOption,
}

impl<'a> ClusterClient<'a> {
    fn new(target: &'a NodeOption) -> Result<Self, ToolError> {
        let client = super::client(target, RESPONSE_TIMEOUT)?;
        Ok(Self { client, target })
    }

    /// Compares lines of a statement with the cluster. A payment that differs is looked up first.
    async fn compare(
        &self,
        providers: &Providers,
        provider: &str,
        lines: &[(PaymentId, StatementLine)],
        check: LineComparison,
        result: &mut Reconciliation,
    ) -> Result<(), ReconcileError> {
        for some in lines.chunks(CONCURRENCY) {
            let compare = |own: &(PaymentId, StatementLine)| {
                self.find_difference(own.0, own.1.clone(), check)
            };
            let found = join_all(some.iter().map(compare)).await;
            for ((payment, line), what) in some.iter().zip(found) {
                let Some(what) = what? else { continue };
                // A returned fee has the same payment as the ride that was driven after all.
                if what == OTHER_INTENT && is_refunded(providers, provider, line).await {
                    continue;
                }
                if result.differences.len() >= DIFFERENCES_MAX {
                    return Err(ReconcileError::TooMany);
                }
                result.differences.push(Difference {
                    payment_id: payment.to_string(),
                    provider: provider.to_owned(),
                    provider_reference: line.intent.clone(),
                    what,
                });
            }
        }
        Ok(())
    }

    async fn find_difference(
        &self,
        payment: PaymentId,
        line: StatementLine,
        check: LineComparison,
    ) -> Result<Option<String>, ToolError> {
        let path = url_path!("/v1/payments/{}", payment);
        let known = match self.fetch_payment(Method::GET, &path).await? {
            Ok(known) => known,
            Err(absent) => return Ok(absent.difference()),
        };
        if matches!(check, LineComparison::Agrees(differs) if differs(&line, &known).is_none()) {
            return Ok(None);
        }
        let looked_up = self.fetch_payment(Method::POST, &path.join("look-up")).await?;
        Ok(looked_up.map_or_else(Absent::difference, |now| match check {
            LineComparison::Agrees(differs) => differs(&line, &now),
            LineComparison::Stays => describe_correction(&known, &now),
        }))
    }

    async fn fetch_payment(
        &self,
        method: Method,
        path: &UrlPath,
    ) -> Result<Result<Payment, Absent>, ToolError> {
        let (node, url) = address(self.target, path);
        let unreachable = |source| ToolError::Unreachable { node: node.clone(), source };
        let mut tries = 1;
        loop {
            let mut request = self.client.request(method.clone(), &url);
            if let Some(token) = self.target.bearer.text() {
                request = request.bearer_auth(token);
            }
            let response = request.send().await.map_err(unreachable)?;
            let status = response.status();
            if status.is_success() {
                return response.json().await.map(Ok).map_err(unreachable);
            }
            let problem: Problem = response.json().await.map_err(unreachable)?;
            match status {
                StatusCode::NOT_FOUND => return Ok(Err(Absent::Unknown)),
                StatusCode::MISDIRECTED_REQUEST => return Ok(Err(Absent::InOtherRegion)),
                _ => {}
            }
            // A partition may be changing its leader.
            if !problem.retryable || tries == TRIES {
                return Err(ToolError::Refused { node, status: None, problem: problem.detail });
            }
            tries += 1;
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Why a cluster shows no payment.
#[derive(Debug, Clone, Copy)]
enum Absent {
    Unknown,
    /// Regions share their account at the service, and each compares its own bills.
    InOtherRegion,
}

impl Absent {
    fn difference(self) -> Option<String> {
        matches!(self, Self::Unknown).then(|| "the cluster does not have this payment".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;
    use proto::{BookingId, DriverId, RiderId, TripId};

    #[derive(clap::Parser)]
    struct Cli {
        #[command(flatten)]
        args: ReconcileArgs,
    }

    fn known() -> Payment {
        let trip_id = TripId::from_raw(7);
        Payment {
            payment_id: PaymentId::of(trip_id),
            trip_id,
            booking_id: BookingId::from_raw(6),
            rider_id: RiderId::from_raw(1),
            driver_id: DriverId::from_raw(2),
            tip: false,
            raise: false,
            raise_reason: None,
            tax_minor: None,
            processing_refund: None,
            payment_method: "CARD".to_owned(),
            review_reason: None,
            charge_at_ms: None,
            objected: false,
            is_cut: false,
            objection: None,
            billed_minor: 1_186,
            status: PaymentStatus::Paid,
            reason: None,
            total_minor: 1_186,
            refunded_minor: 100,
            currency: "EUR".to_owned(),
            card: None,
            provider_reference: Some("pi_1".to_owned()),
            opened_at_ms: 1,
            settled_at_ms: None,
            client_secret: None,
            redirect_url: None,
            disputed_minor: 0,
            sponsor: false,
        }
    }

    fn line(intent: &str, minor: u64) -> StatementLine {
        let currency = "EUR".to_owned();
        StatementLine { payment: None, intent: intent.to_owned(), minor, currency }
    }

    #[test]
    fn a_charge_must_be_the_one_of_its_payment() {
        let what =
            |line: &StatementLine, known: &Payment| check_charge(line, known).unwrap_or_default();
        assert_eq!(what(&line("pi_1", 1_186), &known()), "");
        assert!(what(&line("pi_2", 1_186), &known()).contains("twice"));
        assert!(what(&line("pi_1", 1_185), &known()).contains("not 1186 EUR"));
        let open = Payment { status: PaymentStatus::Processing, ..known() };
        assert!(what(&line("pi_1", 1_186), &open).contains("PROCESSING"));
        assert_eq!(check_refunds(&line("pi_1", 100), &known()), None);
        assert!(check_refunds(&line("pi_1", 101), &known()).is_some());
        assert_eq!(check_refunds(&line("pi_2", 101), &known()), None);
    }

    #[test]
    fn days_are_whole_and_in_utc() {
        let day = |text: &str| Some(text.parse::<Date>().unwrap());
        let options = || Cli::parse_from(["x"]).args;
        // 2026-12-20T19:00Z
        let now = WallMs(1_797_793_200_000);
        let (from, to) = period(&options(), now).unwrap();
        assert_eq!((from, to), (WallMs(1_797_638_400_000), WallMs(1_797_811_200_000)));
        let one = ReconcileArgs { from: day("2026-12-19"), to: day("2026-12-19"), ..options() };
        assert_eq!(period(&one, now).unwrap(), (from, WallMs(1_797_724_800_000)));
        // The default of the first day is yesterday, which is after this last one.
        let none = ReconcileArgs { to: day("2026-12-18"), ..options() };
        assert!(matches!(period(&none, now), Err(ReconcileError::EmptyPeriod(..))));
    }
}
