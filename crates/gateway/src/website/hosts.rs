//! Host names of websites.

use bytes::Bytes;
use cairn_s3::code::Code;
use cairn_s3::endpoint::Endpoint;
use cairn_s3::error::S3Error;
use cairn_s3::route::Addressing;
use cairn_s3::website::{PageUrl, Redirect};
use cairn_types::name::BucketName;
use http::Response;

use crate::browser::host_name;

/// Addresses at which visitors reach websites.
#[derive(Debug, Clone, Default)]
pub struct Websites {
    /// Domains whose subdomains name buckets. Any other host name is the name of its bucket.
    pub domains: Addressing,
    /// Domain under which the console shows a bucket's address.
    pub link_domain: Option<String>,
    /// Protocol and port in links; `None` if no websites are served.
    pub entrance: Option<(&'static str, u16)>,
    /// Whether plain requests are redirected to `entrance`.
    pub redirects_to_https: bool,
    /// Hosts of the console and of the S3 API, with their ports unless those are the default.
    pub reserved_hosts: Vec<String>,
}

impl Websites {
    pub(super) fn bucket(&self, host: &str) -> Result<BucketName, S3Error> {
        let host = host.to_ascii_lowercase();
        let short = host.trim_end_matches(":443").trim_end_matches(":80");
        let addressed = Endpoint::parse_authority(short);
        let mut reserved = self.reserved_hosts.iter();
        if addressed.is_some() && reserved.any(|own| Endpoint::parse_authority(own) == addressed) {
            return Err(S3Error::with_message(
                Code::AccessDenied,
                "This address belongs to the console or the S3 API, so it cannot serve a website",
            ));
        }
        let name = host_name(&host).unwrap_or_default().trim_end_matches('.');
        let name = self
            .domains
            .split_host(name)
            .and_then(|(bucket, _)| bucket)
            .unwrap_or(name);
        BucketName::parse(name).map_err(|_| {
            S3Error::with_message(
                Code::NoSuchBucket,
                "The host name of a website is the name of its bucket, alone or before one of website.domains",
            )
            .detail("BucketName", name)
        })
    }

    pub(super) fn url(&self, bucket: &str) -> Option<String> {
        let name = match &self.link_domain {
            Some(domain)
                if !bucket.contains('.')
                    || self
                        .bucket(bucket)
                        .is_ok_and(|other| other.as_str() != bucket) =>
            {
                &format!("{bucket}.{domain}")
            }
            _ => bucket,
        };
        Some(format!("{}://{}/", self.entrance?.0, self.with_port(name)))
    }

    pub(super) fn redirect_to_https(&self, url: PageUrl<'_>) -> Option<Response<Bytes>> {
        // A certificate authority reads these files before a site has its first certificate.
        if !self.redirects_to_https
            || url.protocol == "https"
            || url.key.starts_with(".well-known/acme-challenge/")
        {
            return None;
        }
        let redirect = Redirect {
            protocol: Some("https".to_owned()),
            host: Some(self.with_port(host_name(url.host)?)),
            ..Redirect::default()
        };
        Some(redirect.response(url, ["", url.key]))
    }

    fn with_port(&self, name: &str) -> String {
        match self.entrance {
            None | Some(("http", 80) | ("https", 443)) => name.to_owned(),
            Some((_, port)) => format!("{name}:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_dot_names_the_same_host() {
        let websites = Websites {
            domains: Addressing::new(["web.test".to_owned()]),
            reserved_hosts: vec!["console.test".to_owned()],
            ..Websites::default()
        };
        for host in ["console.test", "console.test.", "Console.test.:443"] {
            assert!(websites.bucket(host).is_err(), "{host}");
        }
        assert_eq!(websites.bucket("site.web.test.").unwrap().as_str(), "site");
    }
}
