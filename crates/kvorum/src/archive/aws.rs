//! The settings of a bucket's client, from AWS's variables and from the profile in its files.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Setting, AwsCredential};
use object_store::{ClientConfigKey, CredentialProvider};
use tracing::warn;

use super::directory::with_hint;
use super::http::Connector;
use super::proxy::Proxies;

/// Settings of a profile that get credentials in a way that is not implemented.
const UNREAD_SOURCES: [&str; 5] =
    ["role_arn", "credential_process", "sso_session", "sso_start_url", "login_session"];

/// A builder with everything but the bucket's name.
pub(super) fn builder() -> Result<AmazonS3Builder> {
    let mut builder = AmazonS3Builder::from_env();
    let mut authority = variable("AWS_CA_BUNDLE");
    if let Some(profile) = choose_profile(&builder)? {
        let mut settings = profile.settings()?;
        for (name, key) in [("region", Setting::Region), ("endpoint_url", Setting::Endpoint)] {
            if let Some(value) = settings.remove(name)
                && builder.get_config_value(&key).is_none()
            {
                builder = builder.with_config(key, value);
            }
        }
        authority = authority.or(settings.remove("ca_bundle"));
        builder = builder.with_credentials(Arc::new(profile));
    }
    for (name, _) in std::env::vars_os() {
        if let Some(name) = name.to_str().filter(|name| is_unread(name)) {
            warn!("{name} is not read");
        }
    }
    let value = |key| builder.get_config_value(&key);
    let mut endpoints = [Setting::Endpoint, Setting::S3Endpoint].into_iter().filter_map(value);
    let allows_http = endpoints.any(|url| url.starts_with("http://"));
    let local = [Setting::MetadataEndpoint, Setting::ContainerCredentialsFullUri];
    let proxies = Proxies::new(variable, local.into_iter().filter_map(value));
    let connector = Connector::new(authority, proxies);
    Ok(builder.with_allow_http(allows_http).with_http_connector(connector))
}

/// A variable of the environment, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Whether AWS's tools or `object_store`'s own HTTP client would obey a variable, and ours not.
fn is_unread(name: &str) -> bool {
    use ClientConfigKey::{AllowHttp, ProxyExcludes, ProxyUrl};
    match name.to_ascii_lowercase().parse() {
        Ok(Setting::Client(AllowHttp | ProxyUrl | ProxyExcludes)) => false,
        Ok(Setting::Client(_)) => name.starts_with("AWS_"),
        _ => ["AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT"].contains(&name),
    }
}

/// The profile to use; `None` if variables give the credentials. Fails if there are no credentials:
/// `object_store` would then query the instance metadata service, which exists only on AWS.
fn choose_profile(builder: &AmazonS3Builder) -> Result<Option<Profile>> {
    let all = |keys: &[Setting]| keys.iter().all(|key| builder.get_config_value(key).is_some());
    let has_keys = all(&[Setting::AccessKeyId]) || all(&[Setting::SecretAccessKey]);
    let has_role = all(&[Setting::WebIdentityTokenFile, Setting::RoleArn])
        || all(&[Setting::ContainerCredentialsRelativeUri])
        || all(&[Setting::ContainerCredentialsFullUri, Setting::ContainerAuthorizationTokenFile])
        || all(&[Setting::MetadataEndpoint]);
    let name = variable("AWS_PROFILE");
    if has_keys && name.is_some() {
        warn!("AWS_PROFILE is not read, because AWS_ACCESS_KEY_ID is set");
    }
    if has_keys || has_role && name.is_none() {
        return Ok(None);
    }
    let profile = Profile(name.unwrap_or_else(|| "default".into()));
    match profile.credential() {
        Ok(_) => Ok(Some(profile)),
        Err(error) if has_role => {
            warn!("AWS_PROFILE is not used: {error:#}");
            Ok(None)
        }
        Err(error) => bail!(
            "there are no credentials ({error:#}): set AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or, on an AWS instance with a role, \
             AWS_METADATA_ENDPOINT=http://169.254.169.254"
        ),
    }
}

/// The name of a profile.
#[derive(Debug)]
struct Profile(String);

impl Profile {
    fn credential(&self) -> Result<AwsCredential> {
        let (name, mut settings) = (&self.0, self.settings()?);
        let unread = UNREAD_SOURCES.into_iter().find(|source| settings.contains_key(*source));
        let keys =
            settings.remove("aws_access_key_id").zip(settings.remove("aws_secret_access_key"));
        match (keys, unread) {
            // Beside a role, the keys serve only to assume it.
            (Some((key_id, secret_key)), unread) if unread != Some("role_arn") => {
                Ok(AwsCredential {
                    key_id,
                    secret_key,
                    token: settings.remove("aws_session_token"),
                })
            }
            (_, Some(source)) => bail!(
                "{source} of the profile {name} is not read; `aws configure export-credentials \
                 --format env` prints its keys"
            ),
            _ => bail!("AWS's files have no keys for the profile {name}"),
        }
    }

    /// The profile's settings in both files. Those in the file of credentials win.
    fn settings(&self) -> Result<BTreeMap<String, String>> {
        let in_config = format!("profile {}", self.0);
        let mut settings = BTreeMap::new();
        for (name, file, sections) in [
            ("AWS_CONFIG_FILE", "config", &[&*in_config, "default"][..]),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials", &[&*self.0]),
        ] {
            let at_home = || Some(PathBuf::from(variable("HOME")?).join(".aws").join(file));
            let Some(path) = variable(name).map(PathBuf::from).or_else(at_home) else { continue };
            let bytes = match std::fs::read(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                bytes => bytes.map_err(|error| with_hint(error, "LoadCredential=")),
            };
            let context = || format!("cannot read {}", path.display());
            let text = text_file::decode(&bytes.with_context(context)?).with_context(context)?;
            for wanted in sections.iter().filter(|name| **name != "default" || self.0 == "default")
            {
                settings.extend(section(&text, wanted));
            }
        }
        Ok(settings)
    }
}

#[async_trait::async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    /// Reads the files each time, because other programs renew temporary keys in them.
    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let credential = self.credential().map_err(|error| format!("{error:#}").into());
        credential
            .map(Arc::new)
            .map_err(|source| object_store::Error::Generic { store: "S3", source })
    }
}

/// The settings in one section of an INI file, without those that are nested in another setting.
fn section(text: &str, wanted: &str) -> BTreeMap<String, String> {
    let (mut settings, mut is_within, mut parent_indent) = (BTreeMap::new(), false, None);
    for line in text.lines() {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if let Some((name, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            is_within = name.split_whitespace().eq(wanted.split_whitespace());
            parent_indent = None;
        } else if let Some((name, value)) = line.split_once('=')
            && is_within
            && !line.starts_with(['#', ';'])
            && parent_indent.is_none_or(|parent| indent <= parent)
        {
            parent_indent = Some(indent);
            if !value.is_empty() {
                settings.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
            }
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_has_only_its_own_settings() {
        let text = "[p]\nregion=no\n[profile  p] # ours\r\n; region = old\n Region = eu\r\n \
                    s3 =\n   region = nested\n token = a==\n[other]\ntoken=no\n";
        let settings = Vec::from_iter(section(text, "profile p"));
        assert_eq!(settings, [("region".into(), "eu".into()), ("token".into(), "a==".into())]);
    }
}
