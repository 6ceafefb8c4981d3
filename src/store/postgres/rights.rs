//! Explains a refusal of the server: finds the rights that the user lacks, and writes the SQL that grants them.

use crate::StoreError;

use super::connection::connect::BEGIN;
use super::connection::error::{Fault, Outcome};
use super::connection::hosts::Connector;
use super::connection::statement::one;
use super::sql::sql;

/// Matches the names of all our tables: those of the migrations, of the upgrade from release 1, and the partitions.
const TABLES: &str = "^(chrono_flow_schema|meta|lanes|checks|jobs|job_revisions|run_days|output_days|set_aside|fates|due|unexplained|\
                      durations|audit|failures|settings|restored|cluster|release_1|release_1_logs|last_successes|timers|\
                      (runs|run_output)(_undated|_[0-9_]+)?)$";

/// Converts a fault. If rights or the tables of another program have caused it, the message says what to do.
pub(super) async fn explain(connector: &Connector, fault: Fault) -> StoreError {
    let (Fault::Denied(said) | Fault::NameTaken(said)) = &fault else { return fault.into() };
    match advice(connector, matches!(fault, Fault::NameTaken(_))).await {
        Ok(Some(advice)) => StoreError::Unavailable(format!("{said}. {advice}")),
        _ => fault.into(),
    }
}

/// Fails if the user lacks a right that only a new day of history needs.
pub(super) async fn require(connector: &Connector) -> Result<(), StoreError> {
    advice(connector, false).await?.map_or(Ok(()), |advice| Err(StoreError::Unavailable(format!("rights are missing. {advice}"))))
}

async fn advice(connector: &Connector, is_name_taken: bool) -> Outcome<Option<String>> {
    let client = connector.open().await?;
    client.batch_execute(BEGIN).await?;
    let row = one(&client, sql!("rights_of_user"), &[&TABLES]).await?;
    client.batch_execute("COMMIT").await?;
    let (user, database, schema): (String, String, Option<String>) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    let (may_create, owners): (Option<bool>, Option<String>) = (row.try_get(3)?, row.try_get(4)?);
    let run = format!("As an admin, run in the database {database}:");
    let own_schema = format!(
        "CREATE SCHEMA IF NOT EXISTS chrono_flow AUTHORIZATION {user}; \
         ALTER ROLE {user} IN DATABASE {database} SET search_path = chrono_flow;"
    );
    let Some(schema) = schema else { return Ok(Some(format!("No schema in the search_path of {user} exists. {run} {own_schema}"))) };
    if is_name_taken {
        let choice = format!("Use an empty database, or a separate schema if no other program logs in as {user}");
        return Ok(Some(format!("The schema {schema} has tables of another program. {choice}. {run} {own_schema}")));
    }
    let (mut needs, mut statements) = (Vec::new(), Vec::new());
    if may_create != Some(true) {
        needs.push(format!("create tables in the schema {schema}"));
        statements.push(format!("GRANT USAGE, CREATE ON SCHEMA {schema} TO {user};"));
    }
    if let Some(owners) = owners {
        needs.push(format!("own the tables of Chrono-Flow, which belong to {owners}"));
        let (schema, user) = (schema.replace('\'', "''"), user.replace('\'', "''"));
        statements.push(format!(
            "DO $$ DECLARE t regclass; BEGIN FOR t IN SELECT oid FROM pg_class WHERE relnamespace = '{schema}'::regnamespace AND relkind \
             IN ('r', 'p') AND relname ~ '{TABLES}' LOOP EXECUTE 'ALTER TABLE ' || t || ' OWNER TO {user}'; END LOOP; END $$;"
        ));
    }
    Ok((!needs.is_empty()).then(|| format!("The user {user} must {}. {run} {}", needs.join(", and "), statements.join(" "))))
}
