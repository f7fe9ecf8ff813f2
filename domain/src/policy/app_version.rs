//! Versions of apps, as the header `X-App-Version` and the setting `app_versions_min` name them.

/// Maximum number of apps with a lowest version.
const APPS_MAX: usize = 32;

/// Returns the app and the numbers of a text such as `rider-ios/4.2`. Missing numbers are 0. What
/// follows a hyphen, a plus or a space is ignored, as in `4.2.1-beta`. `None` if the text has
/// another form.
fn parse(text: &str) -> Option<(&str, [u64; 4])> {
    let (app, version) = text.split_once('/').filter(|(app, _)| !app.is_empty())?;
    let mut numbers = [0; 4];
    for (place, part) in version.split(['-', '+', ' ']).next()?.split('.').enumerate() {
        *numbers.get_mut(place)? = part.parse().ok()?;
    }
    Some((app, numbers))
}

/// Returns true if a list can be the setting.
pub(super) fn are_valid(lowest: &[String]) -> bool {
    lowest.len() <= APPS_MAX && lowest.iter().all(|text| parse(text).is_some())
}

/// Returns the entry of `lowest` that a version is below. `None` if it is new enough, of another
/// app, or unreadable.
pub fn find_unmet_minimum<'a>(lowest: &'a [String], version: &str) -> Option<&'a str> {
    let (app, numbers) = parse(version)?;
    let is_above = |text: &&str| parse(text).is_some_and(|it| it.0 == app && it.1 > numbers);
    lowest.iter().map(String::as_str).find(is_above)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_the_same_app_are_compared_by_their_numbers() {
        let lowest = ["driver/9".to_owned(), "rider-ios/4.2".to_owned()];
        for old in ["rider-ios/4.1.9", "rider-ios/4", "rider-ios/3.10-beta", "rider-ios/4.1 (77)"] {
            assert_eq!(find_unmet_minimum(&lowest, old), Some("rider-ios/4.2"), "{old}");
        }
        for served in
            ["rider-ios/4.2.0", "rider-ios/4.10", "web/1", "rider-ios/", "rider-ios/x", ""]
        {
            assert_eq!(find_unmet_minimum(&lowest, served), None, "{served}");
        }
        assert!(are_valid(&lowest) && !are_valid(&["4.2".to_owned()]));
    }
}
