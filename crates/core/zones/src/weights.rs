//! Scales the weights of records with the same priority to the SRV range, keeping their ratios.

/// HAProxy divides each SRV weight by this number and rounds up. Without scaling, the weights 100
/// and 5 would both become 1, and get the same share of the traffic.
const STEP: u64 = 256;
const WEIGHT_MAX: u64 = u16::MAX as u64;

/// A summary of the weights of all records with one priority, which decides how they are scaled.
#[derive(Default)]
pub(crate) struct Weights {
    largest: u64,
    are_different: bool,
    has_partial_step: bool,
}

impl Weights {
    /// Adds a weight, which is above 0.
    pub(crate) fn add(&mut self, weight: u32) {
        let weight = u64::from(weight);
        self.are_different |= self.largest != 0 && self.largest != weight;
        self.has_partial_step |= !weight.is_multiple_of(STEP);
        self.largest = self.largest.max(weight);
    }

    /// Returns the SRV weight, at least 1, for one of the weights that were added.
    pub(crate) fn scale(&self, weight: u32) -> u16 {
        let weight = u64::from(weight);
        let scaled = if self.largest > WEIGHT_MAX {
            // SRV has only 16 bits for a weight. Rounding up keeps a small weight above 0.
            (weight * WEIGHT_MAX).div_ceil(self.largest)
        } else if self.are_different && self.has_partial_step {
            // HAProxy divides SRV weights by `STEP` and rounds up, which would distort the ratios.
            // Multiply by `STEP` to cancel the division, or by a smaller factor if the largest
            // weight would otherwise exceed 16 bits.
            weight * STEP.min(WEIGHT_MAX / self.largest)
        } else {
            // Equal weights and multiples of `STEP` keep their ratios in HAProxy.
            weight
        };
        u16::try_from(scaled).expect("the largest weight is scaled to fit")
    }
}
