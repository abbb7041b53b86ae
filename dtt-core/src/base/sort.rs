//! A stable sort for lists that are short or rarely sorted. Each call of the standard one adds 4 kB to the library, and this is one call.

use std::cmp::Ordering;

pub(crate) fn by_key<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    let order = sorted_indexes(items.len(), &|a, b| key(&items[a]).cmp(&key(&items[b])));
    let mut unsorted: Vec<Option<T>> = items.drain(..).map(Some).collect();
    items.extend(order.into_iter().filter_map(|index| unsorted[index].take()));
}

#[inline(never)]
fn sorted_indexes(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..count).collect();
    indexes.sort_by(|a, b| compare(*a, *b));
    indexes
}

#[cfg(test)]
mod tests {
    #[test]
    fn items_with_equal_keys_keep_their_order() {
        for count in [0, 1, 5, 1000] {
            let mut items: Vec<u32> = (0..count).map(|number| number * 7919 % 1009).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|number| number % 3);
            super::by_key(&mut items, |number| number % 3);
            assert_eq!(items, expected);
        }
    }
}
