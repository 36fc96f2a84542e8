//! Merges the identical functions of a wasm module, which generic code has many of, and sorts the
//! rest. With similar functions next to each other, the module compresses better.

use std::collections::BTreeMap;
use std::convert::Infallible;

use anyhow::{Result, anyhow};
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{
    CodeSectionReader, FunctionBody, FunctionSectionReader, Operator, Parser, Payload, TypeRef,
};

/// A new order of the functions that a module defines. Imported functions keep their indexes.
struct Order {
    imported: u32,
    /// The old position of each function, in the new order.
    old: Vec<usize>,
    /// The new position of each function, in the old order.
    new: Vec<u32>,
}

/// Returns the module with its functions sorted. It must have no name section.
pub(super) fn sorted(wasm: &[u8]) -> Result<Vec<u8>> {
    let (mut imported, mut types, mut bodies) = (0, Vec::new(), Vec::new());
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += u32::from(matches!(import?.ty, TypeRef::Func(_)));
                }
            }
            Payload::FunctionSection(all) => types = all.into_iter().collect::<Result<_, _>>()?,
            Payload::CodeSectionEntry(body) => bodies.push(Body::read(&body)?),
            _ => {}
        }
    }
    let mut new = ranks(types.iter().zip(bodies.iter().map(|body| &body.code)));
    // Functions with the same code are told apart by their callees, until nothing changes.
    loop {
        let index =
            |&old: &u32| old.checked_sub(imported).map_or(old, |it| imported + new[it as usize]);
        let callees = bodies.iter().map(|body| Vec::from_iter(body.callees.iter().map(index)));
        let refined = ranks(new.iter().zip(callees));
        if refined == new {
            break;
        }
        new = refined;
    }
    let old = BTreeMap::from_iter(new.iter().zip(0..)).into_values().collect();
    let mut module = Module::new();
    let written = Order { imported, old, new }.parse_core_module(&mut module, Parser::new(0), wasm);
    written.map_err(|error| anyhow!("cannot sort the functions of a module: {error}"))?;
    Ok(module.finish())
}

/// The position of each key among the different keys, in their order.
fn ranks<K: Ord>(keys: impl Iterator<Item = K>) -> Vec<u32> {
    let mut keys = Vec::from_iter(keys.zip(0..));
    keys.sort();
    let mut ranks = vec![0; keys.len()];
    for (equal, rank) in keys.chunk_by(|a, b| a.0 == b.0).zip(0..) {
        equal.iter().for_each(|&(_, position)| ranks[position] = rank);
    }
    ranks
}

#[derive(Default)]
struct Body {
    /// The locals and the instructions, without the operands of calls.
    code: Vec<u8>,
    callees: Vec<u32>,
}

impl Body {
    fn read(function: &FunctionBody<'_>) -> Result<Self> {
        let (bytes, start) = (function.as_bytes(), function.range().start);
        let (mut body, mut copied) = (Self::default(), 0);
        let mut operators = function.get_operators_reader()?;
        while !operators.eof() {
            let (operator, offset) = operators.read_with_offset()?;
            if let Operator::Call { function_index } = operator {
                body.code.extend(&bytes[copied..=offset - start]);
                body.callees.push(function_index);
                copied = operators.original_position() - start;
            }
        }
        body.code.extend(&bytes[copied..]);
        Ok(body)
    }
}

impl Reencode for Order {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32, Error> {
        let position = index.checked_sub(self.imported);
        Ok(position.map_or(index, |position| self.imported + self.new[position as usize]))
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for &position in &self.old {
            functions.function(types[position]);
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        code: &mut CodeSection,
        section: CodeSectionReader<'_>,
    ) -> Result<(), Error> {
        let bodies = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        let mut order = self.old.clone().into_iter();
        order.try_for_each(|position| self.parse_function_body(code, bodies[position].clone()))
    }
}

#[cfg(test)]
mod tests {
    use wasm_encoder::{
        EntityType, ExportKind, ExportSection, Function, ImportSection, TypeSection,
    };

    use super::*;

    /// A module with an imported function, whose own functions each call this one.
    fn module(callees: &[u32], exported: u32) -> Vec<u8> {
        let (mut types, mut imports) = (TypeSection::new(), ImportSection::new());
        let (mut functions, mut code) = (FunctionSection::new(), CodeSection::new());
        let (mut exports, mut module) = (ExportSection::new(), Module::new());
        types.ty().function([], []);
        imports.import("host", "log", EntityType::Function(0));
        exports.export("run", ExportKind::Func, exported);
        for &callee in callees {
            let mut body = Function::new([]);
            body.instructions().call(callee).end();
            functions.function(0);
            code.function(&body);
        }
        module.section(&types).section(&imports).section(&functions);
        module.section(&exports).section(&code);
        module.finish()
    }

    #[test]
    fn calls_and_exports_follow_the_functions() {
        assert_eq!(sorted(&module(&[2, 0], 1)).unwrap(), module(&[0, 1], 2));
    }

    #[test]
    fn functions_are_merged_only_if_their_callees_are() {
        assert_eq!(sorted(&module(&[0, 0, 1, 2, 4], 5)).unwrap(), module(&[0, 1, 2], 3));
    }
}
