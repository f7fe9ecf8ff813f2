//! The texts of notifications. English, Hindi and Portuguese are built in. An entry
//! `notice.NAME.title` or `notice.NAME.text` of a document replaces one of them, or adds it in
//! another language.

use super::{BUILT_IN_LANGUAGE, Table, Texts};
use crate::language::Language;
use connectors::notifications::links;
use domain::notifications::Message;
use domain::policy::city::Cities;
use proto::Scope;
use proto::record::CityId;
use std::collections::BTreeMap;

/// The languages of the texts in the program.
const BUILT_IN_TAGS: [&str; 3] = [BUILT_IN_LANGUAGE, "hi", "pt"];
/// The first part of the keys in documents.
const PREFIX: &str = "notice.";

/// The parts of a notification: the suffix of the key, and the index in [`built_in`].
const PARTS: [(&str, usize); 2] = [("title", 0), ("text", 1)];

/// A notification in words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotificationText {
    /// The tag of the language.
    pub language: String,
    /// The heading of a push, or the subject of a mail.
    pub(crate) title: String,
    pub text: String,
}

/// The firm that a notification comes from, as the document of a city describes it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sender<'a> {
    /// The language for recipients who have named none.
    pub language: Option<&'a str>,
    name: Option<&'a str>,
}

impl<'a> Sender<'a> {
    /// Returns the firm of a city, or else that of the scope's first city. Messages of the platform
    /// never have the name of a tenant.
    pub fn of(cities: &'a Cities, scope: Scope, city: Option<CityId>) -> Self {
        let Some(city) = city.or_else(|| cities.ids(scope).first().copied()) else {
            return Self::default();
        };
        let language = cities.about(city).and_then(|about| about.languages.first());
        let seller = cities.seller(city).filter(|_| cities.scope(city) == scope);
        Self { language: language.map(String::as_str), name: seller.map(|it| it.name.as_str()) }
    }

    /// Begins an SMS with the firm's name. Tenants may share a number, so links in it are broken
    /// up.
    pub fn prepend_name(self, sms: &mut String) {
        if let Some(name) = self.name {
            *sms = format!("{}: {sms}", links::defang_links(name));
        }
    }
}

/// Returns title and text of a message. `None` if this build does not have the language.
fn built_in(language: &str, message: Message) -> Option<[&'static str; 2]> {
    match language {
        "en" => Some(english(message)),
        "hi" => Some(hindi(message)),
        "pt" => Some(portuguese(message)),
        _ => None,
    }
}

/// The part of a receipt about the way and the fare.
macro_rules! ride {
    (en) => {
        "From: {pickup}\nTo: {destination}\nWay: {length} in {minutes} min\nDriver: {driver}, {plate}\n\n\
         Fare: {?fare}\nBase fare: {?base}\nDistance: {?distance}\nTime: {?time}\nPauses: {?pauses}\n\
         Surge: {?surge}\nDiscount for sharing: -{?discount}\nUp to the minimum fare: {?minimum}\n\
         Waiting: {?waiting}\nRounding: {?rounding}\n\
         Tax: {?added_tax}\nExtras: {?extras}\nTip: {?tip}\nPaid by a sponsor: -{?sponsor}\n\
         Total: {billed}, with {tax} tax at {tax_rate} %\nReduced by the office: -{?reduction}\n\
         Tax after the reduction: {?reduced_tax}\n\n"
    };
    (hi) => {
        "कहाँ से: {pickup}\nकहाँ तक: {destination}\nरास्ता: {length}, {minutes} मिनट\nड्राइवर: {driver}, {plate}\n\n\
         किराया: {?fare}\nमूल किराया: {?base}\nदूरी: {?distance}\nसमय: {?time}\nठहराव: {?pauses}\n\
         सर्ज: {?surge}\nशेयरिंग की छूट: -{?discount}\nन्यूनतम किराए तक: {?minimum}\n\
         इंतज़ार: {?waiting}\nराउंड ऑफ़: {?rounding}\n\
         टैक्स: {?added_tax}\nअतिरिक्त शुल्क: {?extras}\nटिप: {?tip}\nप्रायोजक ने चुकाया: -{?sponsor}\n\
         कुल: {billed}, जिसमें {tax_rate} % की दर से {tax} टैक्स है\nबिल में कटौती: -{?reduction}\n\
         कटौती के बाद टैक्स: {?reduced_tax}\n\n"
    };
    (pt) => {
        "De: {pickup}\nPara: {destination}\nPercurso: {length} em {minutes} min\nMotorista: {driver}, {plate}\n\n\
         Preço: {?fare}\nBandeirada: {?base}\nDistância: {?distance}\nTempo: {?time}\nPausas: {?pauses}\n\
         Procura elevada: {?surge}\nDesconto de partilha: -{?discount}\nAté ao preço mínimo: {?minimum}\n\
         Espera: {?waiting}\nArredondamento: {?rounding}\n\
         IVA: {?added_tax}\nSuplementos: {?extras}\nGorjeta: {?tip}\nPago por um patrocinador: -{?sponsor}\n\
         Total: {billed}, com {tax} de IVA a {tax_rate} %\nRedução: -{?reduction}\n\
         IVA após a redução: {?reduced_tax}\n\n"
    };
}

/// The end of each mail about money.
macro_rules! sale {
    (en) => {
        "Date: {date}\nRide: {trip}\n\n{?seller}\n{?seller_address}\nTax number: {?seller_tax_number}\n"
    };
    (hi) => {
        "तारीख: {date}\nराइड: {trip}\n\n{?seller}\n{?seller_address}\nटैक्स नंबर: {?seller_tax_number}\n"
    };
    (pt) => {
        "Data: {date}\nViagem: {trip}\n\n{?seller}\n{?seller_address}\nNIF: {?seller_tax_number}\n"
    };
}

#[expect(clippy::too_many_lines, reason = "one table")]
const fn english(message: Message) -> [&'static str; 2] {
    match message {
        Message::Offer => [
            "New ride: {fare}",
            "{length}, {minutes} min. The pickup is {pickup_minutes} min away.",
        ],
        Message::OfferTaken => {
            ["The ride is gone", "Another driver has it, or the rider has cancelled."]
        }
        Message::Assigned => [
            "Your driver is on the way",
            "{driver} is coming. Look for {vehicle} {plate}.\nYour code for the driver: {?code}",
        ],
        Message::Reassigned => [
            "Another driver comes",
            "{driver} arrives earlier. Look for {vehicle} {plate}.\nYour code for the driver: {?code}",
        ],
        Message::Arrived => [
            "Your driver is here",
            "{driver} waits at the pickup. Look for {vehicle} {plate}.\nYour code for the driver: {?code}",
        ],
        Message::Started => ["Your ride has started", "You are on the way with {driver}."],
        Message::SafetyCheck => [
            "Are you all right?",
            "Something about your ride with {driver} is unusual. Please answer in the app.",
        ],
        Message::Completed => ["How was your ride?", "Rate your ride with {driver}."],
        Message::PaymentDue => [
            "Payment due: {total}",
            "Your bill of {total} is unpaid. Please pay it before you book again, or object if it is wrong.",
        ],
        Message::BillWaiting => [
            "Please check your bill: {total}",
            "Your bill is {total}. We will charge it on {deadline} unless you object. You can pay or object now.",
        ],
        Message::BillReferred => [
            "Please check your bill: {total}",
            "Your bill is {total}. You can pay or object now. Otherwise our office will check it before any charge.",
        ],
        Message::DestinationChanged => [
            "Your route was changed",
            "Your route was changed. The ride goes to {destination}, for about {total}.",
        ],
        Message::PaidByCardInstead => [
            "Payment by card",
            "The wallet is not available for this ride, so the saved card will be charged.",
        ],
        Message::PaidInCashInstead => [
            "Payment in cash",
            "The wallet is not available for this ride, so it must be paid in cash.",
        ],
        Message::Expired => ["No driver found", "No driver could come. Please book again."],
        Message::DriverCancelled => {
            ["Your driver has cancelled", "{driver} cannot come. Please book again."]
        }
        Message::SearchesAgain => [
            "Your driver has cancelled",
            "{driver} cannot come. We are looking for another driver.",
        ],
        Message::RiderCancelled => ["Ride cancelled", "{rider} has cancelled the ride."],
        Message::Cancelled => ["Ride cancelled", "The ride was cancelled. Support can say why."],
        Message::TakenOver => {
            ["Another driver takes over", "{rider} gets a driver who arrives earlier."]
        }
        Message::Receipt => [
            "Receipt for your ride: {total}",
            concat!(
                "Hello {rider},\n\nyour card {card} has paid {total} for your ride.\n\n",
                ride!(en),
                sale!(en)
            ),
        ],
        Message::Bill => [
            "Your ride: {total}",
            concat!("Hello {rider},\n\nyour ride costs {total}.\n\n", ride!(en), sale!(en)),
        ],
        Message::CashReceipt => [
            "Receipt for your ride: {total}",
            concat!(
                "Hello {rider},\n\nyou have paid {total} in cash for your ride.\n\n",
                ride!(en),
                sale!(en)
            ),
        ],
        Message::Fee => [
            "Fee for a cancelled ride: {total}",
            concat!(
                "Hello {rider},\n\nyou cancelled after the driver was on the way. The fee is {total}.\n",
                "We have already taken off {?reduction}.\nThe fee includes {?tax} of tax.\n\n",
                sale!(en)
            ),
        ],
        Message::Opened => ["Your ride is coming up", "We are looking for your driver now."],
        Message::Overdue => {
            ["No driver yet", "Your ride has no driver yet. We keep looking for a few minutes."]
        }
        Message::NoShow => {
            ["Your driver has left", "{driver} waited at the pickup and did not find you."]
        }
        Message::DriverDelayed => [
            "Your driver is delayed",
            "{driver} cannot come in time. We are looking for another driver.",
        ],
        Message::SmsBooked => [
            "Booked",
            "We are looking for your car from {pickup} to {destination}, about {total} in cash. To cancel, \
             reply CANCEL RIDE.",
        ],
        Message::SmsHelp => [
            "How to book",
            "We could not read that, or do not know the place. Write it like this: Station to Mill Road 4",
        ],
        Message::SmsPlaces => ["Which place?", "Please send it again with one of these: {places}"],
        Message::SmsCancelled => ["Cancelled", "Your ride is cancelled."],
        Message::Booked => {
            ["Ride booked", "Your ride is booked for {date} at {time}, from {pickup}."]
        }
        Message::BookedSeries => [
            "Rides booked",
            "{rides} rides are booked, {first_date} to {date}, each at {time} from {pickup}.",
        ],
        Message::Changed => {
            ["Ride changed", "Your ride was changed. It is on {date} at {time}, from {pickup}."]
        }
        Message::ChangedToNow => [
            "Ride changed",
            "Your ride was changed. We are now looking for a car to fetch you at {pickup}.",
        ],
        Message::CancelledLater => {
            ["Ride cancelled", "Your ride on {date} at {time} was cancelled."]
        }
        Message::CancelledSeries => {
            ["Rides cancelled", "Your regular rides at {time} are cancelled from {date} on."]
        }
        Message::SmsRefused => ["Not possible", "We cannot do that by SMS. Please call us."],
        Message::SignUp => {
            ["Sign up", "Open this link within 15 minutes to book rides. Do not pass it on:"]
        }
        Message::PassengerChanged => [
            "Another passenger",
            "Our office now sends the messages about your ride to the number ending in {digits}. Call us if you did not ask for that.",
        ],
        Message::InEarlierCar => [
            "No other car is coming",
            "Your first driver reports that they have picked you up, so we have stopped the search. If you are not in that car, please book again.",
        ],
        Message::Lost => [
            "Booking lost",
            "Your booking of {time} was lost in an outage. Please book again if you have not done so.",
        ],
        Message::DriverOverdue => [
            "Your driver is overdue",
            "{driver} is late, or their phone is silent. If you are not in the car, you can get another one or cancel, free of charge.\nOur office: {?office}",
        ],
        Message::Replaced => [
            "Another driver comes",
            "Your ride had not started in time, so {driver} is coming instead. Look for {vehicle} {plate}. If you are in a car already, cancel free of charge.\nYour code for the driver: {?code}",
        ],
        Message::ObjectionRejected => [
            "Your objection was checked",
            "Our office has checked your objection. The bill stands at {total}.",
        ],
        Message::JobChanged => [
            "Your job has changed",
            "The way, the note or the price is new. Open the app when it is safe.",
        ],
        Message::Invitation => ["Sign in", "Sign in with this link. Do not pass it on:"],
        Message::DeliveryCode => [
            "Delivery",
            "A delivery from {sender} is on its way. Give the driver the code {code} when you have it.",
        ],
        Message::Emergency => [
            "Emergency",
            "{name} has pressed the emergency button.\nPlace: {?place}.\nAge of this position: {?age}.\nCar: {?car}.",
        ],
        Message::Refund => [
            "Refund: {amount}",
            concat!(
                "Hello {rider},\n\nyou get back {amount} of the {total} for your ride.\n",
                "What you pay in the end includes {?tax} of tax.\n\n",
                sale!(en)
            ),
        ],
        Message::BillRaised => [
            "Please check an addition to your bill: {total}",
            "Our office asks you to pay {total} more for a ride. Nothing is charged unless you agree.",
        ],
        Message::RaiseReceipt => [
            "Receipt for an addition to your bill: {total}",
            concat!(
                "Hello {rider},\n\nyou have paid {total} more for your ride, with {tax} of tax.\n\n",
                sale!(en)
            ),
        ],
    }
}

#[expect(clippy::too_many_lines, reason = "one table")]
const fn hindi(message: Message) -> [&'static str; 2] {
    match message {
        Message::Offer => {
            ["नई राइड: {fare}", "{length}, {minutes} मिनट। पिकअप {pickup_minutes} मिनट दूर है।"]
        }
        Message::OfferTaken => {
            ["राइड अब उपलब्ध नहीं है", "यह दूसरे ड्राइवर को मिली है या राइडर ने इसे रद्द कर दिया है।"]
        }
        Message::Assigned => [
            "आपका ड्राइवर रास्ते में है",
            "{driver} आ रहे हैं। गाड़ी: {vehicle} {plate}.\nड्राइवर के लिए आपका कोड: {?code}",
        ],
        Message::Reassigned => [
            "दूसरा ड्राइवर आ रहा है",
            "{driver} जल्दी पहुँचेंगे। गाड़ी: {vehicle} {plate}.\nड्राइवर के लिए आपका कोड: {?code}",
        ],
        Message::Arrived => [
            "आपका ड्राइवर पहुँच गया है",
            "{driver} पिकअप पर इंतज़ार कर रहे हैं। गाड़ी: {vehicle} {plate}.\nड्राइवर के लिए आपका कोड: {?code}",
        ],
        Message::Started => ["आपकी राइड शुरू हो गई है", "आप {driver} के साथ रास्ते में हैं।"],
        Message::SafetyCheck => {
            ["क्या आप ठीक हैं?", "{driver} के साथ आपकी राइड में कुछ असामान्य है। कृपया ऐप में जवाब दें।"]
        }
        Message::Completed => ["आपकी राइड कैसी रही?", "{driver} के साथ अपनी राइड को रेटिंग दें।"],
        Message::PaymentDue => [
            "भुगतान बाकी है: {total}",
            "आपके {total} के बिल का भुगतान नहीं हुआ है। कृपया अगली बुकिंग से पहले भुगतान करें, या बिल गलत हो तो आपत्ति करें।",
        ],
        Message::BillWaiting => [
            "कृपया अपना बिल देखें: {total}",
            "आपका बिल {total} है। आपत्ति न करने पर यह राशि {deadline} पर ली जाएगी। आप अभी भुगतान या आपत्ति कर सकते हैं।",
        ],
        Message::BillReferred => [
            "कृपया अपना बिल देखें: {total}",
            "आपका बिल {total} है। आप अभी भुगतान या आपत्ति कर सकते हैं। वरना राशि लेने से पहले हमारा ऑफ़िस इसकी जाँच करेगा।",
        ],
        Message::DestinationChanged => [
            "आपका रास्ता बदल गया है",
            "आपका रास्ता बदल गया है। राइड {destination} तक जाएगी, किराया लगभग {total}।",
        ],
        Message::PaidByCardInstead => {
            ["कार्ड से भुगतान", "इस राइड के लिए वॉलेट उपलब्ध नहीं है, इसलिए भुगतान सेव किए गए कार्ड से होगा।"]
        }
        Message::PaidInCashInstead => {
            ["नकद भुगतान", "इस राइड के लिए वॉलेट उपलब्ध नहीं है, इसलिए भुगतान नकद होगा।"]
        }
        Message::Expired => ["कोई ड्राइवर नहीं मिला", "कोई ड्राइवर नहीं आ सका। कृपया फिर से बुक करें।"],
        Message::DriverCancelled => {
            ["आपके ड्राइवर ने राइड रद्द कर दी है", "{driver} नहीं आ सकते। कृपया फिर से बुक करें।"]
        }
        Message::SearchesAgain => {
            ["आपके ड्राइवर ने राइड रद्द कर दी है", "{driver} नहीं आ सकते। हम दूसरा ड्राइवर ढूँढ रहे हैं।"]
        }
        Message::RiderCancelled => ["राइड रद्द", "{rider} ने राइड रद्द कर दी है।"],
        Message::Cancelled => ["राइड रद्द", "राइड रद्द कर दी गई है। कारण सपोर्ट से पूछें।"],
        Message::TakenOver => ["दूसरा ड्राइवर जा रहा है", "{rider} के पास दूसरा ड्राइवर जल्दी पहुँचेगा।"],
        Message::Receipt => [
            "आपकी राइड की रसीद: {total}",
            concat!(
                "नमस्ते {rider},\n\nआपके कार्ड {card} से राइड के लिए {total} का भुगतान हुआ।\n\n",
                ride!(hi),
                sale!(hi)
            ),
        ],
        Message::Bill => [
            "आपकी राइड: {total}",
            concat!("नमस्ते {rider},\n\nआपकी राइड का किराया {total} है।\n\n", ride!(hi), sale!(hi)),
        ],
        Message::CashReceipt => [
            "आपकी राइड की रसीद: {total}",
            concat!("नमस्ते {rider},\n\nआपने राइड के लिए {total} नकद दिए।\n\n", ride!(hi), sale!(hi)),
        ],
        Message::Fee => [
            "रद्द की गई राइड का शुल्क: {total}",
            concat!(
                "नमस्ते {rider},\n\nआपने ड्राइवर के निकलने के बाद राइड रद्द की। शुल्क {total} है।\n",
                "इसमें से {?reduction} पहले ही घटा दिए गए हैं।\nशुल्क में {?tax} टैक्स शामिल है।\n\n",
                sale!(hi)
            ),
        ],
        Message::Opened => ["आपकी राइड का समय होने वाला है", "हम अब आपका ड्राइवर ढूँढ रहे हैं।"],
        Message::Overdue => {
            ["अभी तक कोई ड्राइवर नहीं", "आपकी राइड के लिए अभी ड्राइवर नहीं मिला है। हम कुछ मिनट और ढूँढेंगे।"]
        }
        Message::NoShow => ["आपके ड्राइवर चले गए", "{driver} ने पिकअप पर इंतज़ार किया, पर आप नहीं मिले।"],
        Message::DriverDelayed => {
            ["आपके ड्राइवर को देर हो रही है", "{driver} समय पर नहीं आ सकते। हम दूसरा ड्राइवर ढूँढ रहे हैं।"]
        }
        Message::SmsBooked => [
            "बुकिंग हो गई",
            "हम {pickup} से {destination} के लिए गाड़ी ढूँढ रहे हैं, लगभग {total} नकद। रद्द करने के लिए CANCEL RIDE भेजें।",
        ],
        Message::SmsHelp => {
            ["बुकिंग कैसे करें", "हमें संदेश या जगह समझ नहीं आई। ऐसे लिखें: Station to Mill Road 4"]
        }
        Message::SmsPlaces => ["कौन सी जगह?", "इनमें से एक जगह लिखकर फिर से भेजें: {places}"],
        Message::SmsCancelled => ["रद्द", "आपकी राइड रद्द हो गई है।"],
        Message::Booked => ["राइड बुक हो गई", "आपकी राइड {date} को {time} बजे {pickup} से बुक है।"],
        Message::BookedSeries => [
            "राइड बुक हो गईं",
            "{first_date} से {date} तक {rides} राइड बुक हैं, हर बार {time} बजे {pickup} से।",
        ],
        Message::Changed => ["राइड बदल गई", "आपकी राइड अब {date} को {time} बजे {pickup} से है।"],
        Message::ChangedToNow => {
            ["राइड बदल गई", "आपकी राइड बदल गई है। हम अभी {pickup} के लिए गाड़ी खोज रहे हैं।"]
        }
        Message::CancelledLater => ["राइड रद्द", "{date} को {time} बजे की आपकी राइड रद्द हो गई है।"],
        Message::CancelledSeries => ["राइड रद्द", "{time} बजे की आपकी नियमित राइड {date} से रद्द हैं।"],
        Message::SmsRefused => ["संभव नहीं", "यह SMS से नहीं हो सकता। कृपया हमें फ़ोन करें।"],
        Message::SignUp => {
            ["साइन अप करें", "राइड बुक करने के लिए यह लिंक 15 मिनट के अंदर खोलें। इसे किसी और को न भेजें:"]
        }
        Message::PassengerChanged => [
            "दूसरा यात्री",
            "हमारा ऑफ़िस अब आपकी राइड के संदेश {digits} पर खत्म होने वाले नंबर पर भेजेगा। अगर आपने यह नहीं कहा था, तो हमें फ़ोन करें।",
        ],
        Message::InEarlierCar => [
            "दूसरी गाड़ी नहीं आ रही है",
            "आपके पहले ड्राइवर ने बताया है कि उन्होंने आपको बैठा लिया है, इसलिए हमने खोज रोक दी है। अगर आप उस गाड़ी में नहीं हैं, तो कृपया फिर से बुक करें।",
        ],
        Message::Lost => [
            "बुकिंग खो गई",
            "{time} बजे की आपकी बुकिंग सेवा में रुकावट के कारण खो गई। अगर आपने दोबारा बुक नहीं किया है, तो कृपया फिर से बुक करें।",
        ],
        Message::DriverOverdue => [
            "आपके ड्राइवर को देर हो गई है",
            "{driver} देर से हैं, या उनका फ़ोन संपर्क में नहीं है। अगर आप गाड़ी में नहीं हैं, तो बिना शुल्क दूसरी गाड़ी मँगा सकते हैं या राइड रद्द कर सकते हैं।\nहमारा ऑफ़िस: {?office}",
        ],
        Message::Replaced => [
            "दूसरा ड्राइवर आ रहा है",
            "आपकी राइड समय पर शुरू नहीं हुई, इसलिए अब {driver} आ रहे हैं। गाड़ी: {vehicle} {plate}. अगर आप पहले से गाड़ी में हैं, तो बिना शुल्क रद्द करें।\nड्राइवर के लिए आपका कोड: {?code}",
        ],
        Message::ObjectionRejected => [
            "आपकी आपत्ति की जाँच हो गई है",
            "हमारे ऑफ़िस ने आपकी आपत्ति की जाँच की है। आपका बिल {total} तय हुआ है।",
        ],
        Message::JobChanged => {
            ["आपकी राइड में बदलाव", "रास्ता, नोट या किराया बदल गया है। सुरक्षित होने पर ऐप खोलें।"]
        }
        Message::Invitation => ["साइन इन करें", "इस लिंक से साइन इन करें। इसे किसी और को न भेजें:"],
        Message::DeliveryCode => {
            ["डिलीवरी", "{sender} की डिलीवरी रास्ते में है। सामान मिलने पर ड्राइवर को कोड {code} बताएँ।"]
        }
        Message::Emergency => [
            "आपात स्थिति",
            "{name} ने इमरजेंसी बटन दबाया है।\nजगह: {?place}।\nयह लोकेशन {?age} पुरानी है।\nगाड़ी: {?car}।",
        ],
        Message::Refund => [
            "रिफ़ंड: {amount}",
            concat!(
                "नमस्ते {rider},\n\nआपकी राइड के {total} में से {amount} वापस किए जा रहे हैं।\n",
                "बची हुई राशि में {?tax} टैक्स शामिल है।\n\n",
                sale!(hi)
            ),
        ],
        Message::BillRaised => [
            "कृपया बिल में जोड़ी गई राशि देखें: {total}",
            "हमारा ऑफ़िस एक राइड के लिए {total} और माँग रहा है। आपकी सहमति के बिना कुछ नहीं लिया जाएगा।",
        ],
        Message::RaiseReceipt => [
            "बिल में जोड़ी गई राशि की रसीद: {total}",
            concat!(
                "नमस्ते {rider},\n\nआपने अपनी राइड के लिए {total} और दिए, जिसमें {tax} टैक्स है।\n\n",
                sale!(hi)
            ),
        ],
    }
}

/// As it is written in Portugal.
#[expect(clippy::too_many_lines, reason = "one table")]
const fn portuguese(message: Message) -> [&'static str; 2] {
    match message {
        Message::Offer => [
            "Nova viagem: {fare}",
            "{length}, {minutes} min. A recolha fica a {pickup_minutes} min.",
        ],
        Message::OfferTaken => [
            "A viagem já não está disponível",
            "Ficou com outro motorista, ou o passageiro cancelou.",
        ],
        Message::Assigned => [
            "O seu motorista está a caminho",
            "{driver} vai a caminho. Procure {vehicle} {plate}.\nCódigo para o motorista: {?code}",
        ],
        Message::Reassigned => [
            "Vem outro motorista",
            "{driver} chega mais cedo. Procure {vehicle} {plate}.\nCódigo para o motorista: {?code}",
        ],
        Message::Arrived => [
            "O seu motorista chegou",
            "{driver} espera no local de recolha. Procure {vehicle} {plate}.\nCódigo para o motorista: {?code}",
        ],
        Message::Started => ["A sua viagem começou", "Está a caminho com {driver}."],
        Message::SafetyCheck => [
            "Está tudo bem?",
            "Há algo de invulgar na sua viagem com {driver}. Responda na aplicação.",
        ],
        Message::Completed => ["Como correu a viagem?", "Avalie a sua viagem com {driver}."],
        Message::PaymentDue => [
            "Pagamento em falta: {total}",
            "A sua conta de {total} está por pagar. Pague antes de voltar a reservar, ou conteste se estiver errada.",
        ],
        Message::BillWaiting => [
            "Verifique a sua conta: {total}",
            "A sua conta é de {total}. Vamos cobrar este valor em {deadline}, salvo se o contestar. Pode pagar ou contestar agora.",
        ],
        Message::BillReferred => [
            "Verifique a sua conta: {total}",
            "A sua conta é de {total}. Pode pagar ou contestar agora. Sem resposta, a central verifica o valor antes de o cobrar.",
        ],
        Message::DestinationChanged => [
            "O seu percurso foi alterado",
            "O seu percurso foi alterado. A viagem segue para {destination}, por cerca de {total}.",
        ],
        Message::PaidByCardInstead => [
            "Pagamento com cartão",
            "A carteira não está disponível para esta viagem, que será paga com o cartão guardado.",
        ],
        Message::PaidInCashInstead => [
            "Pagamento em dinheiro",
            "A carteira não está disponível para esta viagem, que terá de ser paga em dinheiro.",
        ],
        Message::Expired => [
            "Nenhum motorista disponível",
            "Não encontrámos motorista. Por favor, reserve de novo.",
        ],
        Message::DriverCancelled => {
            ["O seu motorista cancelou", "{driver} não pode ir. Por favor, reserve de novo."]
        }
        Message::SearchesAgain => [
            "O seu motorista cancelou",
            "{driver} não pode ir. Estamos a procurar outro motorista.",
        ],
        Message::RiderCancelled => ["Viagem cancelada", "{rider} cancelou a viagem."],
        Message::Cancelled => {
            ["Viagem cancelada", "A viagem foi cancelada. A central pode explicar o motivo."]
        }
        Message::TakenOver => [
            "Outro motorista fica com a viagem",
            "{rider} vai com um motorista que chega mais cedo.",
        ],
        Message::Receipt => [
            "Recibo da sua viagem: {total}",
            concat!(
                "Olá, {rider},\n\npagou {total} pela sua viagem com o cartão {card}.\n\n",
                ride!(pt),
                sale!(pt)
            ),
        ],
        Message::Bill => [
            "A sua viagem: {total}",
            concat!("Olá, {rider},\n\na sua viagem custa {total}.\n\n", ride!(pt), sale!(pt)),
        ],
        Message::CashReceipt => [
            "Recibo da sua viagem: {total}",
            concat!(
                "Olá, {rider},\n\npagou {total} em dinheiro pela sua viagem.\n\n",
                ride!(pt),
                sale!(pt)
            ),
        ],
        Message::Fee => [
            "Taxa de cancelamento: {total}",
            concat!(
                "Olá, {rider},\n\ncancelou quando o motorista já ia a caminho. A taxa é de {total}.\n",
                "Este valor já inclui uma redução de {?reduction}.\nA taxa inclui {?tax} de IVA.\n\n",
                sale!(pt)
            ),
        ],
        Message::Opened => {
            ["A sua viagem aproxima-se", "Estamos agora a procurar o seu motorista."]
        }
        Message::Overdue => [
            "Ainda sem motorista",
            "A sua viagem continua sem motorista. Vamos procurar mais alguns minutos.",
        ],
        Message::NoShow => [
            "O seu motorista já partiu",
            "{driver} esperou no local de recolha e não encontrou ninguém.",
        ],
        Message::DriverDelayed => [
            "O seu motorista está atrasado",
            "{driver} não chega a tempo. Estamos a procurar outro motorista.",
        ],
        Message::SmsBooked => [
            "Reservado",
            "Procuramos o seu carro de {pickup} para {destination}, cerca de {total} em dinheiro. Para \
             cancelar, responda CANCELAR VIAGEM.",
        ],
        Message::SmsHelp => [
            "Como reservar",
            "Mensagem ou local desconhecido. Escreva assim: Aeroporto para Rua do Moinho 4",
        ],
        Message::SmsPlaces => ["Qual é o local?", "Envie de novo com um destes locais: {places}"],
        Message::SmsCancelled => ["Cancelada", "A sua viagem foi cancelada."],
        Message::Booked => {
            ["Viagem marcada", "Viagem marcada para {date}, às {time}. Recolha: {pickup}."]
        }
        Message::BookedSeries => [
            "Viagens marcadas",
            "{rides} viagens marcadas, de {first_date} a {date}, sempre às {time}. Recolha: {pickup}.",
        ],
        Message::Changed => {
            ["Viagem alterada", "A sua viagem foi alterada: {date}, às {time}. Recolha: {pickup}."]
        }
        Message::ChangedToNow => [
            "Viagem alterada",
            "A sua viagem foi alterada. Estamos a procurar um carro. Recolha: {pickup}.",
        ],
        Message::CancelledLater => {
            ["Viagem cancelada", "A sua viagem de {date}, às {time}, foi cancelada."]
        }
        Message::CancelledSeries => [
            "Viagens canceladas",
            "As suas viagens habituais das {time} foram canceladas a partir de {date}.",
        ],
        Message::SmsRefused => {
            ["Não é possível", "Não podemos fazer isso por SMS. Por favor, ligue-nos."]
        }
        Message::SignUp => {
            ["Criar conta", "Abra este link em 15 minutos para reservar viagens. Não o partilhe:"]
        }
        Message::PassengerChanged => [
            "Outro passageiro",
            "A central envia agora as mensagens da sua viagem para o número terminado em {digits}. Ligue-nos se não o pediu.",
        ],
        Message::InEarlierCar => [
            "Não vem outro carro",
            "O seu primeiro motorista indica que já o recolheu, por isso parámos a procura. Se não está nesse carro, peça de novo.",
        ],
        Message::Lost => [
            "Pedido perdido",
            "O seu pedido das {time} perdeu-se numa falha do serviço. Peça de novo, se ainda não o fez.",
        ],
        Message::DriverOverdue => [
            "O seu motorista está atrasado",
            "{driver} está atrasado, ou o seu telemóvel não responde. Se não está no carro, pode pedir outro ou cancelar, sem custos.\nA nossa central: {?office}",
        ],
        Message::Replaced => [
            "Vem outro motorista",
            "A sua viagem não começou a tempo, por isso vem {driver}. Procure {vehicle} {plate}. Se já está num carro, cancele sem custos.\nCódigo para o motorista: {?code}",
        ],
        Message::ObjectionRejected => [
            "A sua reclamação foi analisada",
            "A nossa central analisou a sua reclamação. A conta fica em {total}.",
        ],
        Message::JobChanged => [
            "O seu serviço foi alterado",
            "O percurso, a nota ou o preço mudou. Abra a aplicação quando for seguro.",
        ],
        Message::Invitation => ["Iniciar sessão", "Entre com este link. Não o partilhe:"],
        Message::DeliveryCode => [
            "Entrega",
            "Uma encomenda de {sender} vai a caminho. Ao recebê-la, diga ao motorista o código {code}.",
        ],
        Message::Emergency => [
            "Emergência",
            "{name} carregou no botão de emergência.\nLocal: {?place}.\nIdade desta localização: {?age}.\nCarro: {?car}.",
        ],
        Message::Refund => [
            "Reembolso: {amount}",
            concat!(
                "Olá, {rider},\n\nvai receber de volta {amount} dos {total} da sua viagem.\n",
                "O valor que fica a pagar inclui {?tax} de IVA.\n\n",
                sale!(pt)
            ),
        ],
        Message::BillRaised => [
            "Verifique um acréscimo à sua conta: {total}",
            "A central pede-lhe mais {total} por uma viagem. Nada é cobrado sem o seu acordo.",
        ],
        Message::RaiseReceipt => [
            "Recibo de um acréscimo à sua conta: {total}",
            concat!(
                "Olá, {rider},\n\npagou mais {total} pela sua viagem, com {tax} de IVA.\n\n",
                sale!(pt)
            ),
        ],
    }
}

/// Checks the entries for notifications in a document. The error says what is invalid.
pub fn check(table: &Table) -> Result<(), String> {
    for (key, text) in table {
        let Some(rest) = key.strip_prefix(PREFIX) else { continue };
        let message = rest.rsplit_once('.').and_then(|(name, part)| {
            let known = PARTS.iter().any(|(end, _)| *end == part);
            Message::ALL.into_iter().find(|message| known && message.name() == name)
        });
        let Some(message) = message else {
            let names = Message::ALL.map(Message::name).join(", ");
            return Err(format!(
                "{key}: must be notice.NAME.title or notice.NAME.text; the names are {names}"
            ));
        };
        if let Some(unknown) = placeholders(text).find(|name| !message.values().contains(name)) {
            let known = message.values().join(", ");
            return Err(format!("{key}: there is no value {unknown}; the values are {known}"));
        }
    }
    Ok(())
}

/// Returns the names of the placeholders in a text.
fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    text.split('{').skip(1).filter_map(|part| Some(part.split_once('}')?.0.trim_start_matches('?')))
}

impl Texts {
    /// Returns a notification in the first of some languages that has it: that of the recipient,
    /// then the default of the city. English comes last.
    pub fn notification(
        &self,
        locales: &[&str],
        message: Message,
        values: &BTreeMap<&'static str, String>,
    ) -> NotificationText {
        let locales = locales.iter().copied().chain([BUILT_IN_LANGUAGE]);
        let wanted: Vec<Language> = locales.filter_map(Language::parse).collect();
        let [title, text] = PARTS.map(|(end, place)| {
            let key = format!("{PREFIX}{}.{end}", message.name());
            let built_in = |language: &str| built_in(language, message).map(|parts| parts[place]);
            let found = wanted.iter().find_map(|wanted| self.entry(wanted, &key, built_in));
            // Each text is built in.
            let (language, template) = found.unwrap_or((BUILT_IN_LANGUAGE, ""));
            (language.to_owned(), fill_placeholders(template, values))
        });
        NotificationText { language: text.0, title: title.1, text: text.1 }
    }

    /// Returns the closest entry for a language, with its tag. A document wins over a built-in text
    /// that is as close.
    fn entry(
        &self,
        wanted: &Language,
        key: &str,
        built_in: impl Fn(&str) -> Option<&'static str>,
    ) -> Option<(&str, &str)> {
        let own = self
            .closest(wanted)
            .into_iter()
            .filter_map(|(distance, tag, table)| Some((distance, tag, table.get(key)?.as_str())));
        let others = BUILT_IN_TAGS.into_iter().filter_map(|tag| {
            Some((wanted.distance(&Language::parse(tag)?)?, tag, built_in(tag)?))
        });
        own.chain(others).min_by_key(|(distance, ..)| *distance).map(|(_, tag, text)| (tag, text))
    }
}

/// Substitutes values for placeholders. A value may be empty, so double spaces disappear. Clients
/// have chosen most values, so links in them are broken up. A line with a placeholder such as
/// `{?tip}` is left out if that value is empty.
fn fill_placeholders(template: &str, values: &BTreeMap<&'static str, String>) -> String {
    let value = |name: &str| values.get(name.trim_start_matches('?')).map_or("", String::as_str);
    let is_shown = |line: &&str| {
        let mut optional = line.split("{?").skip(1).filter_map(|part| part.split_once('}'));
        optional.all(|(name, _)| !value(name).is_empty())
    };
    let template = template.split('\n').filter(is_shown).collect::<Vec<_>>().join("\n");
    let mut parts = template.split('{');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('}').unwrap_or(("", part));
        filled += &links::defang_links(value(name));
        filled += rest;
    }
    let words =
        |line: &str| line.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    filled.split('\n').map(words).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeSet;

    #[test]
    fn a_text_has_the_same_placeholders_in_all_languages() {
        for message in Message::ALL {
            let names = |language| {
                built_in(language, message)
                    .unwrap()
                    .map(|text| placeholders(text).collect::<BTreeSet<_>>())
            };
            for tag in BUILT_IN_TAGS.into_iter().skip(1) {
                assert_eq!(names("en"), names(tag), "{message:?} in {tag}");
                assert_ne!(built_in(tag, message).unwrap()[1], english(message)[1]);
            }
            let mut used = names("en").into_iter().flatten();
            assert!(used.all(|name| message.values().contains(&name)), "{message:?}");
        }
    }

    #[test]
    fn an_entry_of_a_document_replaces_one_text() {
        let mut texts = Texts::default();
        let table = json!({ "notice.arrived.title": "{driver} यहाँ हैं" });
        texts.set("hi-IN", super::super::check(table).unwrap());
        texts.set("de", super::super::check(json!({ "notice.arrived.text": "Da!" })).unwrap());
        let values = BTreeMap::from([("driver", "Dee".to_owned()), ("plate", "KA 1".to_owned())]);
        let said = |locale: Option<&str>| {
            let NotificationText { language, title, text } =
                texts.notification(locale.as_slice(), Message::Arrived, &values);
            (language, title, text)
        };
        let english = "Dee waits at the pickup. Look for KA 1.";
        assert_eq!(said(None), ("en".into(), "Your driver is here".into(), english.into()));
        assert_eq!(said(Some("fr")), said(None));
        assert_eq!(said(Some("hi-in")).1, "Dee यहाँ हैं");
        assert_eq!(said(Some("hi-IN")).2, said(Some("hi")).2);
        let german = ("de".into(), "Your driver is here".into(), "Da!".into());
        assert_eq!(said(Some("de-AT")), german);
    }

    #[test]
    fn a_document_cannot_have_an_entry_that_nobody_reads() {
        let table = |key: &str, text: &str| Table::from([(key.to_owned(), text.to_owned())]);
        for (key, text) in [("notice.fee.text", "{total}"), ("hello", "{name}")] {
            assert_eq!(check(&table(key, text)), Ok(()));
        }
        for (key, text, says) in [
            ("notice.fees.text", "", "the names are offer, "),
            ("notice.fee.body", "", "notice.NAME.title"),
            ("notice.fee", "", "notice.NAME.title"),
            (
                "notice.fee.text",
                "{driver}",
                "no value driver; the values are reduction, tax, rider, total",
            ),
        ] {
            assert!(check(&table(key, text)).unwrap_err().contains(says), "{key}");
        }
    }

    #[test]
    fn a_value_is_not_a_template_and_may_be_empty() {
        let values = BTreeMap::from([("a", "{b}".to_owned()), ("b", String::new())]);
        assert_eq!(fill_placeholders("{a} and {b} more\n\n {a}", &values), "{b} and more\n\n{b}");
        assert_eq!(fill_placeholders("A: {?a}\nB: {?b}\nC: {?c}\nend", &values), "A: {b}\nend");
    }
}
