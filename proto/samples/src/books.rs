//! A model of the books, for the tests of the rules and for the simulation. It knows only what
//! people did, and shares no code with the product. All amounts are in minor units.

/// Returns `amount` times `numerator` over `denominator`, rounded half up.
fn scale(amount: i64, numerator: i64, denominator: i64) -> i64 {
    (2 * amount * numerator + denominator).checked_div(2 * denominator).unwrap_or(0)
}

/// What a customer pays, and the parts of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Price {
    pub total: i64,
    pub tax: i64,
    pub commission: i64,
    /// Tolls, which carry neither tax nor commission.
    pub extras: i64,
}

impl Price {
    /// Splits an amount that includes its tax, such as a fee or a raise. The tax is a multiple of
    /// `step`, the smallest amount that can be paid.
    pub fn including_tax(
        total: i64,
        extras: i64,
        [tax_bp, commission_bp]: [i64; 2],
        step: i64,
    ) -> Self {
        let tax = step * scale(total - extras, tax_bp, step * (10_000 + tax_bp));
        let commission = scale(total - extras - tax, commission_bp, 10_000);
        Self { total, tax, commission, extras }
    }

    /// Returns the driver's part.
    pub const fn driver(self) -> i64 {
        self.total - self.tax - self.commission
    }

    /// Returns the rider's part, and that of a sponsor who pays `share`.
    pub fn divide(self, share: i64) -> [Self; 2] {
        let rest = self.less(share, 0);
        let Self { tax, commission, extras, .. } = self;
        let (tax, commission) = (tax - rest.tax, commission - rest.commission);
        [rest, Self { total: share, tax, commission, extras: extras - rest.extras }]
    }

    /// Takes off the `extras` as a whole, and the rest of `amount` from the fare. Only what the
    /// fare cannot cover comes off the other extras.
    fn less(self, amount: i64, extras: i64) -> Self {
        let (total, old_fare) = (self.total - amount, self.total - self.extras);
        let extras = (self.extras - extras).min(total.max(0));
        let fare = total.max(0) - extras;
        let tax = scale(self.tax, fare, old_fare);
        let commission = scale(self.commission, fare - tax, old_fare - self.tax);
        Self { total, tax, commission, extras }
    }
}

/// A fare, a fee, a tip or a raise, with what has become of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sale {
    /// What is asked for.
    pub price: Price,
    pub refunded: i64,
    pub refunded_extras: i64,
    /// What the payer's bank has taken back.
    pub disputed: i64,
    pub is_written_off: bool,
    /// What the driver has earned with it.
    pub earned: i64,
    /// Whether those earnings can still fall.
    pub is_held: bool,
}

impl Sale {
    /// Returns a sale that is not collected yet.
    pub fn new(price: Price) -> Self {
        Self { price, earned: price.driver(), is_held: true, ..Self::default() }
    }

    /// The office lowers the bill to `total`, and says how much of that removes extras.
    pub fn settle(&mut self, total: i64, extras: i64) {
        self.price = self.price.less(self.price.total - total, extras);
        if self.is_held {
            self.earned = self.price.driver();
        }
    }

    /// The office refuses the driver their earnings, unless they have them already.
    pub const fn withhold(&mut self) {
        if self.is_held {
            (self.earned, self.is_held) = (0, false);
        }
    }

    /// Returns what the customer pays in the end.
    pub fn kept(&self) -> Price {
        if self.is_written_off {
            return Price::default();
        }
        self.price.less(self.refunded + self.disputed, self.refunded_extras)
    }

    /// Returns what its rows in the daybook add up to: total, tax, commission and earnings.
    pub fn sums(&self) -> [i64; 4] {
        let Price { total, tax, commission, .. } = self.kept();
        [total, tax, commission, self.earned]
    }
}
