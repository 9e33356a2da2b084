# Each night: list the previous day's order files, pseudonymise and sum each, and merge the results.
name: nightly
schedule: 30 2 * * *
timeZone: Europe/Berlin
timeParameters: { date: "%Y-%m-%d" }
timeOffset: -1d
workflow:
  webhooks: [{ name: alerts, when: failed }]
  defaults:
    resources: { cpu: 20m }
    timeoutSeconds: 600
    volumes: [orders]
  tasks:
    - name: list
      command: [sh, -c, 'ls "$QUORATE_VOLUMES_DIR/orders/$QUORATE_PARAM_DATE" >"$QUORATE_OUTPUT_FILE"']
    - name: process
      itemsFrom: list
      parallelism: 20
      inputs: [process.sh]
      command: [./process.sh]
      secretEnv: { SALT: { secret: pseudonyms, key: salt } }
      outputs: [total.csv]
    - name: merge
      dependsOn: [process]
      command: [sh, -c, "sort inputs/process/*/total.csv >report.csv"]
      outputs: [report.csv]
