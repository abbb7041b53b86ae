//! Overrides one random draw of the state machine.

use std::{
    convert::Infallible,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use rand::{Rng, TryRng, rngs::StdRng};

/// The `u32` that `rand` maps to this index out of `of`. Bit 32 marks the override as set.
pub(super) fn draw(index: usize, of: usize) -> u64 {
    let each = (1u64 << 32) / of.max(1) as u64;
    (1 << 32) | (index as u64 * each + each / 2)
}

/// The state machine's random generator, whose next value can be overridden. When a peer joins a full active view, the first draw selects
/// the neighbor to evict.
pub(super) struct Steered {
    pub(super) rng: StdRng,
    pub(super) next: Arc<AtomicU64>,
}

impl fmt::Debug for Steered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Steered").finish_non_exhaustive()
    }
}

impl TryRng for Steered {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(match self.next.swap(0, Ordering::Relaxed) {
            0 => self.rng.next_u32(),
            decided => decided as u32,
        })
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.rng.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.rng.fill_bytes(bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn every_place_can_be_drawn() {
        let next = Arc::new(AtomicU64::new(0));
        let mut rng = Steered { rng: StdRng::from_seed([1; 32]), next: next.clone() };
        for of in 1..=30usize {
            for index in 0..of {
                next.store(draw(index, of), Ordering::Relaxed);
                assert_eq!(rng.random_range(0..of), index);
            }
        }
    }
}
