"""The command "kafka-relay": it makes a relay and its pipelines agree with the settings, and operates them.

  commands    the command line, with the help
  terminal    questions, and results as JSON
  problems    errors, and their form in the log
  texts       reads files, and decodes their text
  document    a tree of values with their places, from YAML or JSON; ${VARIABLE} and {file: ...}
  jdbc        turns a JDBC URL into libpq's form
  java_client translates the settings of Java's Kafka client
  properties  reads Kafka's settings from Java's properties or JSON
  connector   turns a connector in YAML into the JSON that the extension translates
  variables   the variables RELAY_*, which become branches of that tree
  settings    what the tree asks for
  defaults    what an absent option means to the extension
  inputs      reads the settings for a command
  options     the rules by which options are merged and compared
  permission  objections, and the codes that lift them
  guards      what a change does to a pipeline, and which changes need the user's permission
  steps       the steps of a remedy: commands, and parts of the file
  state_remedies, warning_remedies  the steps for the cause of a state, and for each kind of warning
  sql_hints   replaces the hints of those errors for which a key or a subcommand exists

The modules above need no server, and test/unit/relay tests them.

  login       the login to the relay's server, and scripts in psql
  session     the connection to the relay's server, and the memory of what was applied
  places      finds the line of the file that has caused an error of the extension
  volume      the files with the source's password and CA
  conninfo    the connection string for the source
  cluster     the foreign server and its user mapping
  relay       the relay
  notes       reads the notes at the source, and waits until they have a pause or a drop
  lost_relay  compares the file's source with the relay that a successor replaces
  translation translates a connector, with the defaults of its version
  checks      lets the extension judge options without the source, for "validate", "plan" and "apply"
  pipeline    a pipeline
  heirs       compares a successor's pipelines with the lost ones
  excludes    finds the slips in new patterns of "exclude"
  rules       finds the slips in new rules that hide something
  unmatched   finds the applied patterns that match nothing, for "status"
  patterns    takes regular expressions apart, and lets the extension match and review them
  outlines    tells whether two patterns can match the same name
  trial       makes the changes in a transaction that is rolled back
  apply       "kafka-relay apply"
  plan        "kafka-relay plan"
  preview     the source's tables of which the relay has no copies yet, for a plan
  remarks     the warnings of what won't take effect, and of what a relay leaves out
  scratch     a temporary server, for commands before the first start
  init        "kafka-relay init"
  inventory   what the source's catalog tells "init"
  guesses     which columns look secret or personal, by their names
  sinks       the recipes of "init --sink", and what each sink can't write
  draft       the text of a first file
  validate    "kafka-relay validate" and "kafka-relay schema"
  prepare     "kafka-relay prepare"
  health      "kafka-relay health"
  status      "kafka-relay status"
  status_text its text, which fits on a screen
  findings    its tables and warnings, with the fields that choose a remedy
  applied     tells whether the file is the applied one
  statement   "kafka-relay sql"
  daily       verify, repair, resync, pause, resume and dismiss
  tail        "kafka-relay tail"
  lifecycle   the source's upgrade, drop, remove and recreate
  removals    keeps "apply" from undoing a drop or a removal
  progress    the line that shows long work on a terminal
  startup     the steps of "kafka-relay start", for docker/kafka-relay
  watch       applies the settings after a start, and follows changed files

Options pass through by name, and the extension judges them.
"""

__version__ = "3.0"
