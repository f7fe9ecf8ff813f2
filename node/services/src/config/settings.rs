//! The settings as the operator has written them: the configuration file, in TOML.
//!
//! A key at the top is the name of a flag, or one of the [`TABLES`]. In a table, any value may
//! refer to another file. `{ file = "api.key" }` stands for its text, and
//! `{ json_file = "a.json" }` for the JSON in it. Paths are relative to the file that names them.
//!
//! The parsers would quote a value that they refuse. No error here does, because it may be secret.

use super::ConfigError;
use connectors::secret::secret_file;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use toml::de::{DeTable, DeValue};

/// The settings that are TOML tables and have no flag.
pub(super) const TABLES: [&str; 8] =
    ["payments", "channels", "sinks", "archive", "emergencies", "map", "geocoder", "policy"];
/// The tables that a reload does not read again.
const RESTART_ONLY_TABLES: [&str; 3] = ["map", "geocoder", "policy"];
/// What `--print-config` shows in the place of a secret.
pub(super) const REDACTED: &str = "(hidden)";
/// The keys in tables whose values are paths.
const PATH_KEYS: [&str; 2] = ["file", "json_file"];
/// The keys in tables whose values are secret or personal. So is the `url` of `mail`, which has a
/// password.
const SECRET_KEYS: [&str; 7] =
    ["api_key", "webhook_secrets", "private_key", "auth_token", "credentials", "token", "phone"];

/// Settings by name, which are not checked yet.
#[derive(Clone, Default)]
pub struct Settings {
    pub(super) file: Option<PathBuf>,
    pub(super) values: Map<String, Value>,
    /// The lines of the keys in the file, by paths such as `payments[0].name`.
    lines: BTreeMap<String, usize>,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("file", &self.file).field("values", &REDACTED).finish()
    }
}

impl Settings {
    /// Reads a file, without those that it refers to.
    pub(super) fn read(file: &Path) -> Result<Self, ConfigError> {
        let name = file.display();
        let text = File::open(file).and_then(files::read_text).map_err(|error| {
            let hint = if error.kind() == ErrorKind::NotFound {
                "; check --config, or create the file with `hansom init`"
            } else {
                ""
            };
            ConfigError::new(format!("cannot read {name}: {error}{hint}"))
        })?;
        let syntax = |error: toml::de::Error| {
            let line = line_at(&text, error.span().map_or(0, |span| span.start));
            ConfigError::new(format!("{name}, line {line}: this is not TOML: {}", error.message()))
        };
        let values = toml::from_str(&text).map_err(syntax)?;
        let mut settings = Self { file: Some(file.to_owned()), values, lines: BTreeMap::new() };
        let top = DeValue::Table(DeTable::parse(&text).map_err(syntax)?.into_inner());
        settings.record_line_numbers(&text, "", &top);
        settings.values.values_mut().for_each(|value| resolve_paths(value, settings_folder(file)));
        Ok(settings)
    }

    fn record_line_numbers(&mut self, text: &str, path: &str, value: &DeValue<'_>) {
        for (key, inner) in value.as_table().into_iter().flatten() {
            let dot = if path.is_empty() { "" } else { "." };
            let path = format!("{path}{dot}{}", key.get_ref());
            self.record_line_numbers(text, &path, inner.get_ref());
            self.lines.insert(path, line_at(text, key.span().start));
        }
        for (index, inner) in value.as_array().into_iter().flatten().enumerate() {
            self.record_line_numbers(text, &format!("{path}[{index}]"), inner.get_ref());
        }
    }

    /// Replaces the value at a path with dots.
    pub(super) fn set(&mut self, path: &str, value: Value) {
        self.lines.remove(path);
        let mut names = path.split('.');
        let mut place = self.values.entry(names.next().unwrap_or_default()).or_insert(Value::Null);
        for name in names {
            if !place.is_object() {
                *place = json!({});
            }
            place = &mut place[name];
        }
        *place = value;
    }

    /// Returns true if a table exists, or a reload could bring it.
    pub fn may_have_table(&self, table: &str) -> bool {
        self.file.is_some() || self.values.contains_key(table)
    }

    /// Returns a table, with the contents of the files that it refers to. `None` if it is missing.
    pub fn table<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ConfigError> {
        let Some(mut value) = self.values.get(name).cloned() else { return Ok(None) };
        self.expand(name, &mut value, false)?;
        self.parse(name, value).map(Some)
    }

    /// Replaces references with the content of their files. A JSON file may refer to texts, but to
    /// no further JSON.
    fn expand(&self, path: &str, value: &mut Value, is_in_json: bool) -> Result<(), ConfigError> {
        if let Some((kind, file)) = file_reference(value) {
            let unusable = |why: String| self.error(path, format_args!("{file}: {why}"));
            if kind == "file" {
                let text = secret_file(file).map_err(unusable)?.secret.0;
                *value = text.into();
                return Ok(());
            }
            if is_in_json {
                return Err(unusable("a json_file cannot name another one".to_owned()));
            }
            let text = File::open(file).and_then(files::read_text);
            let text = text.map_err(|error| unusable(format!("cannot read it: {error}")))?;
            // An error of the syntax has only its place.
            let mut json: Value =
                serde_json::from_str(&text).map_err(|error| unusable(error.to_string()))?;
            resolve_paths(&mut json, settings_folder(Path::new(file)));
            *value = json;
            return self.expand(path, value, true);
        }
        match value {
            Value::Object(table) => table.iter_mut().try_for_each(|(key, inner)| {
                self.expand(&format!("{path}.{key}"), inner, is_in_json)
            }),
            Value::Array(list) => (0..).zip(list).try_for_each(|(index, inner)| {
                self.expand(&format!("{path}[{index}]"), inner, is_in_json)
            }),
            Value::String(text) if text == REDACTED => {
                Err(self.error(path, "--print-config has hidden this value; write it here again"))
            }
            Value::String(text) if self.is_path_for_secret(path, text) => Err(self.error(
                path,
                "this is the name of a file, and no secret; write { file = \"PATH\" }",
            )),
            Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }

    /// Returns true if the value of a secret's key names a file. As a secret, it would be wrong and
    /// easy to guess.
    fn is_path_for_secret(&self, path: &str, text: &str) -> bool {
        let key = path.rsplit('.').next().and_then(|last| last.split('[').next());
        let folder = self.file.as_deref().map_or(Path::new(""), settings_folder);
        key.is_some_and(|key| SECRET_KEYS.contains(&key)) && folder.join(text).is_file()
    }

    /// Converts the value of a table to its type.
    pub(super) fn parse<T: DeserializeOwned>(
        &self,
        table: &str,
        value: Value,
    ) -> Result<T, ConfigError> {
        serde_path_to_error::deserialize(value).map_err(|error| {
            let path = match error.path().to_string() {
                top if top == "." => table.to_owned(),
                inner if inner.starts_with('[') => format!("{table}{inner}"),
                inner => format!("{table}.{inner}"),
            };
            let message = error.inner().to_string();
            match message.rsplit_once(", expected ") {
                Some((start, names)) if start.starts_with("unknown field") => {
                    self.unknown_key_error(&path, names.split('`').skip(1).step_by(2))
                }
                Some((_quotes_the_value, expected)) => {
                    self.error(&path, format_args!("expected {expected}"))
                }
                None => self.error(&path, message),
            }
        })
    }

    /// Returns the error for a key that is none of `known`.
    pub(super) fn unknown_key_error<'a>(
        &self,
        path: &str,
        known: impl Iterator<Item = &'a str>,
    ) -> ConfigError {
        let name = path.rsplit('.').next().unwrap_or(path);
        let similarity = |known: &str| strsim::jaro_winkler(name, known);
        let nearest = known.max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
        let hint = nearest.map(|name| format!("; the nearest name is `{name}`"));
        self.error(path, format_args!("there is no such setting{}", hint.unwrap_or_default()))
    }

    /// Returns an error about the value at a path, with its line if the file has it.
    pub fn error(&self, path: &str, problem: impl Display) -> ConfigError {
        let ends = path.match_indices(['.', '[']).map(|(at, _)| at).chain([path.len()]);
        let line = ends.rev().find_map(|end| self.lines.get(&path[..end]));
        let place = self.file.as_ref().zip(line);
        let place = place.map(|(file, line)| format!("{}, line {line}: ", file.display()));
        ConfigError::new(format!("{}{path}: {problem}", place.unwrap_or_default()))
    }

    /// Returns the keys that differ in `new`, and whose change needs a restart.
    pub fn needs_restart<'a>(&'a self, new: &'a Self) -> Vec<&'a str> {
        let added = new.values.keys().filter(|key| !self.values.contains_key(*key));
        let keys = self.values.keys().chain(added).map(String::as_str);
        keys.filter(|key| RESTART_ONLY_TABLES.contains(key) || !TABLES.contains(key))
            .filter(|key| self.values.get(*key) != new.values.get(*key))
            .collect()
    }

    /// Returns the files with the secrets of tables. That is this one, if it has some itself.
    pub(super) fn secret_files(&self) -> Vec<PathBuf> {
        fn collect(value: &Value, files: &mut Vec<PathBuf>) {
            files.extend(file_reference(value).map(|(_, file)| file.into()));
            let inner = value.as_object().into_iter().flat_map(Map::values);
            inner.chain(value.as_array().into_iter().flatten()).for_each(|it| collect(it, files));
        }
        let all = Value::Object(self.values.clone());
        let mut files = Vec::new();
        collect(&all, &mut files);
        files.extend(self.file.clone().filter(|_| redact("", "", all.clone()) != all));
        files
    }
}

fn settings_folder(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

/// Returns the key and the path, if a value refers to a file.
fn file_reference(value: &Value) -> Option<(&str, &str)> {
    let (key, path) = value.as_object().filter(|table| table.len() == 1)?.iter().next()?;
    Some((key.as_str(), path.as_str()?)).filter(|(key, _)| matches!(*key, "file" | "json_file"))
}

/// Returns the absolute form of a path that is relative to a folder.
pub(super) fn absolute(folder: &Path, path: &str) -> String {
    let path = folder.join(path);
    std::path::absolute(&path).unwrap_or(path).display().to_string()
}

/// Makes the paths in a table absolute.
pub(super) fn resolve_paths(value: &mut Value, folder: &Path) {
    for (key, inner) in value.as_object_mut().into_iter().flatten() {
        match inner.as_str().filter(|_| PATH_KEYS.contains(&key.as_str())) {
            Some(path) => *inner = absolute(folder, path).into(),
            None => resolve_paths(inner, folder),
        }
    }
    value.as_array_mut().into_iter().flatten().for_each(|inner| resolve_paths(inner, folder));
}

/// Returns the value of `key` in the table `parent`, without its secrets.
pub(super) fn redact(parent: &str, key: &str, value: Value) -> Value {
    match value {
        Value::String(_) if SECRET_KEYS.contains(&key) || (parent, key) == ("mail", "url") => {
            REDACTED.into()
        }
        Value::Array(list) => list.into_iter().map(|inner| redact(parent, key, inner)).collect(),
        Value::Object(table) => table
            .into_iter()
            .map(|(name, inner)| (name.clone(), redact(key, &name, inner)))
            .collect(),
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => value,
    }
}
