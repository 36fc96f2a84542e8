//! Shrinks a program (a sequence of requests) that etcd and Kvorum answer differently, until only
//! the steps that cause the difference remain.

use serde_json::Value;

use crate::program::Step;

/// The limit on candidate programs that are run.
const MAX_TRIES: usize = 600;

/// Removes steps, and then fields, from `program` for as long as `differs` still returns true.
pub(crate) async fn shrink(
    mut program: Vec<Step>,
    mut differs: impl AsyncFnMut(&[Step]) -> bool,
) -> Vec<Step> {
    let mut tries = 0;
    let mut chunk_len = program.len().div_ceil(2);
    while chunk_len > 0 && tries < MAX_TRIES {
        let (mut index, mut has_changed) = (0, false);
        while index < program.len() && tries < MAX_TRIES {
            let mut fewer = program.clone();
            fewer.drain(index..(index + chunk_len).min(program.len()));
            tries += 1;
            if differs(&fewer).await {
                (program, has_changed) = (fewer, true);
            } else {
                index += chunk_len;
            }
        }
        // Halve the size, but repeat size 1 until nothing changes: one removal may enable another.
        chunk_len = if chunk_len == 1 && has_changed { 1 } else { chunk_len / 2 };
    }
    for index in 0..program.len() {
        let mut part = 0;
        while let Some(message) = without(&program[index].message, part) {
            let mut smaller = program.clone();
            smaller[index].message = message;
            tries += 1;
            if tries < MAX_TRIES && differs(&smaller).await {
                program = smaller;
            } else {
                part += 1;
            }
        }
    }
    program
}

/// Copies a message without its nth field or list element; `None` if it has too few. The fields of
/// an object are counted before those nested in them.
fn without(message: &Value, nth: usize) -> Option<Value> {
    let (mut message, mut skip) = (message.clone(), nth);
    remove(&mut message, &mut skip).then_some(message)
}

fn remove(value: &mut Value, skip: &mut usize) -> bool {
    let count = match value {
        Value::Object(fields) => fields.len(),
        Value::Array(values) => values.len(),
        _ => 0,
    };
    if *skip < count {
        match value {
            Value::Object(fields) => {
                let name = fields.keys().nth(*skip).cloned();
                name.and_then(|name| fields.remove(&name));
            }
            Value::Array(values) => drop(values.remove(*skip)),
            _ => {}
        }
        return true;
    }
    *skip -= count;
    match value {
        Value::Object(fields) => fields.values_mut().any(|value| remove(value, skip)),
        Value::Array(values) => values.iter_mut().any(|value| remove(value, skip)),
        _ => false,
    }
}

#[test]
fn a_difference_is_reduced_to_the_steps_that_cause_it() {
    let put = |key: &str| Step::new("/v3/kv/put", serde_json::json!({"key": key, "value": "1"}));
    let program: Vec<Step> = (0..200).map(|n| put(&format!("k{n}"))).collect();
    let differs = async |program: &[Step]| {
        let has = |key: &str| program.iter().any(|step| step.message["key"] == key);
        has("k7") && has("k150")
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let short = runtime.block_on(shrink(program, differs));
    let lines: Vec<String> = short.iter().map(Step::to_string).collect();
    assert_eq!(lines, [r#"/v3/kv/put {"key":"k7"}"#, r#"/v3/kv/put {"key":"k150"}"#]);
}
