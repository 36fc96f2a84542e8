//! Fuzzing of the parser of signed tokens.

use super::*;
use crate::fuzz_harness::fuzz;

const NOW: Duration = Duration::from_secs(1_800_000_000);
const HEADER: &str = r#"{"alg":"HS256","typ":"JWT"}"#;

/// A token with these claims and a valid signature.
pub(super) fn signed(jwt: &Jwt, claims: &[u8]) -> String {
    with_signature(jwt, &format!("{}.{}", jwt.header, BASE64.encode(claims)))
}

fn with_signature(jwt: &Jwt, text: &str) -> String {
    format!("{text}.{}", BASE64.encode(jwt.key.sign(text.as_bytes()).expect("sign")))
}

fn with_secret(secret: &str) -> Jwt {
    let key = Key::new("HS256", None, Some(secret.as_bytes())).expect("a valid key");
    Jwt { header: BASE64.encode(HEADER), key, ttl: DEFAULT_TTL }
}

/// Uses each input as a whole token, as the claims, and as the header. The last two get a valid
/// signature, so that they reach the parser.
#[test]
fn token() {
    let (jwt, stranger) = (with_secret("secret"), with_secret("another secret"));
    let claims = r#"{"username":"ann","revision":7,"nbf":1e9,"exp":1800000300.5,"aud":["a"]}"#;
    let seeds = [claims, HEADER, &signed(&stranger, claims.as_bytes())];
    fuzz("token", 1000, seeds.map(Vec::from).into(), |input| {
        let text = String::from_utf8_lossy(input);
        assert_eq!(jwt.read_at(&text, NOW), None, "the token was not signed with this key");
        assert_eq!(jwt.read_at(&signed(&stranger, input), NOW), None);
        let as_claims = jwt.read_at(&signed(&jwt, input), NOW);
        let object = serde_json::from_str::<Map<String, Value>>(&text);
        if let Some((user, _)) = &as_claims {
            let object = object.as_ref().expect("the claims are an object");
            let time = |name: &str| object.get(name).and_then(Value::as_f64).unwrap_or(0.0);
            assert_eq!(object["username"], **user);
            assert!(time("nbf") < NOW.as_secs_f64() + 1.0, "the token is not valid yet");
            assert!(time("exp") == 0.0 || time("exp") > NOW.as_secs_f64(), "it has expired");
        }
        let text = format!("{}.{}", BASE64.encode(input), BASE64.encode(claims));
        let as_header = jwt.read_at(&with_signature(&jwt, &text), NOW);
        let has_method = |header: &Map<_, _>| header.get("alg") == Some(&"HS256".into());
        assert_eq!(as_header.is_some(), object.as_ref().is_ok_and(has_method));
        let shape = object.map(|object| "k".repeat(object.len())).map_err(|error| error.classify());
        format!("{} {} {shape:?}", as_claims.is_some(), as_header.is_some())
    });
}
