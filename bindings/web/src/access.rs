//! The calls of a managed topic.

use dtt_core::{KeptHistory, OpenInvitation, Removal};
use wasm_bindgen::prelude::*;

use crate::{
    call::Call,
    fault::Result,
    secrets::text,
    topic::Topic,
    values::{access_list, array, id, object, time, time_at_least, whole},
};

#[wasm_bindgen]
impl Topic {
    pub fn invite(&self, role: &str, expires: f64, name: Option<String>) -> Result<Call> {
        let (topic, role, expires) = (self.topic.clone(), role.parse()?, time_at_least("expires", expires, 1000.0)?);
        Ok(Call::of(async move {
            let invitation = match name {
                Some(name) => topic.invite_named(role, expires, &name).await,
                None => topic.invite(role, expires).await,
            };
            Ok(text(invitation?))
        }))
    }

    pub fn invitations(&self) -> Call {
        let topic = self.topic.clone();
        Call::of(async move { Ok(array(topic.invitations().await?.into_iter().map(invitation))) })
    }

    #[wasm_bindgen(js_name = cancelInvitationByHandle)]
    pub fn cancel_invitation_by_handle(&self, handle: String) -> Call {
        let topic = self.topic.clone();
        Call::done(async move { topic.cancel_invitation_by_handle(&handle).await })
    }

    #[wasm_bindgen(js_name = cancelInvitation)]
    pub fn cancel_invitation(&self, invitation: &str) -> Result<Call> {
        let (topic, invitation) = (self.topic.clone(), invitation.parse()?);
        Ok(Call::done(async move { topic.cancel_invitation(&invitation).await }))
    }

    pub fn grant(&self, keys: Vec<JsValue>, role: &str, name: Option<String>) -> Result<Call> {
        let (topic, role) = (self.topic.clone(), role.parse()?);
        let keys = keys.iter().map(|key| id("keys", key)).collect::<Result<Vec<_>>>()?;
        Ok(Call::done(async move {
            match name {
                Some(name) => topic.grant_named(&keys, role, &name).await,
                None => topic.grant(&keys, role).await,
            }
        }))
    }

    pub fn remove(&self, key: &JsValue) -> Result<Call> {
        let (topic, key) = (self.topic.clone(), id("key", key)?);
        Ok(Call::done(async move { topic.remove(key).await }))
    }

    #[wasm_bindgen(js_name = removeWith)]
    pub fn remove_with(&self, key: &JsValue, is_owner_only: bool, timeout: f64) -> Result<Call> {
        let topic = self.topic.clone();
        let key = id("key", key)?;
        let history = if is_owner_only { KeptHistory::OwnerOnly } else { KeptHistory::Reachable };
        let limit = time("timeout", timeout)?;
        Ok(Call::of(async move { Ok(removal(topic.remove_with(key, history, limit).await?)) }))
    }

    #[wasm_bindgen(js_name = collectHistory)]
    pub fn collect_history(&self, key: &JsValue, keepers: Vec<JsValue>) -> Result<Call> {
        let topic = self.topic.clone();
        let key = id("key", key)?;
        let keepers = keepers.iter().map(|keeper| id("keepers", keeper)).collect::<Result<Vec<_>>>()?;
        Ok(Call::of(async move { Ok(removal(topic.collect_history(key, &keepers).await?)) }))
    }

    #[wasm_bindgen(js_name = accessAfter)]
    pub fn access_after(&self, version: &JsValue) -> Result<Call> {
        let (topic, version) = (self.topic.clone(), whole("version", version)?);
        Ok(Call::of(async move { Ok(access_list(topic.access_after(version).await?)) }))
    }
}

fn invitation(open: OpenInvitation) -> JsValue {
    object! {
        handle: open.handle,
        role: open.role.to_string(),
        name: open.name,
        issuer: open.issuer.to_string(),
        expiresIn: open.expires_in.as_millis() as f64,
    }
}

fn removal(report: Removal) -> JsValue {
    object! {
        kept: report.kept as f64,
        unanswered: array(report.unanswered.iter().map(ToString::to_string)),
        isPending: report.is_pending,
    }
}
