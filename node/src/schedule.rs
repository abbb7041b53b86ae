//! The ready-made rotation that changes a topic's secret at a certain time.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use dtt_core::RotationHandle;
use napi_derive::napi;

use crate::{
    call::Call,
    content::Given,
    fault::{Fault, Result},
    member::Date,
    options::whole,
    rotation::Rotation,
};

/// A rotation that changes the secret at a certain time.
#[napi]
pub struct SecretSchedule {
    schedule: Arc<dtt_core::SecretSchedule>,
    handle: RotationHandle,
}

#[napi]
impl SecretSchedule {
    #[napi(constructor)]
    pub fn new() -> Self {
        let schedule = Arc::new(dtt_core::SecretSchedule::new());
        Self { handle: RotationHandle::new(schedule.clone()), schedule }
    }

    /// From this time on, in milliseconds since 1970, members need this secret. The result is the `Date` from which it counts.
    #[napi]
    pub fn change(&self, time: f64, secret: Given) -> Result<Call<Date>> {
        let (schedule, secret) = (self.schedule.clone(), secret.0);
        let time = UNIX_EPOCH + Duration::from_millis(whole("time", time)?);
        Call::begin(async move {
            // It stretches the secret.
            let changed = tokio::task::spawn_blocking(move || schedule.change(time, &secret)).await;
            Ok::<_, Fault>(Date(changed.map_err(Fault::internal)??))
        })
    }

    #[napi]
    pub fn rotation(&self) -> Rotation {
        Rotation::new(self.handle.clone())
    }
}
