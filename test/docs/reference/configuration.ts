/** docs/reference/configuration.md, from the server's flags and the doc comments of the library's option types. */
import { SERVER_OPTIONS } from '../../../src/cli/server/server.ts'
import { optionTable } from './cli.ts'
import { code, page, table } from './markdown.ts'
import { membersOf, type Member } from './source.ts'

/** Options of `Skein.start` that only tests and the lab set, beside those tagged `@internal`. */
const INTERNAL = new Set(['access', 'listeners', 'beginsAsOlder'])

export const START_OPTIONS: readonly Member[] = [
  ...membersOf('cluster/member/', 'ServerOptions'),
  ...membersOf('server/embedded/', 'StartOptions'),
].filter(({ name, doc }) => !INTERNAL.has(name) && !doc.includes('@internal'))
export const CONNECT_OPTIONS: readonly Member[] = membersOf('client/', 'ClientOptions')

/** The code has no table of its variables. `reference.test.ts` checks this one against the source. */
export const VARIABLES: Readonly<Record<string, string>> = {
  SKEIN_ENDPOINTS: 'Default of `--endpoints`. `--data` takes precedence.',
  SKEIN_SPACE: 'Default of `--space`.',
  SKEIN_USER: 'Default of `--user`: `NAME` or `NAME:PASSWORD`.',
  SKEIN_KEY: 'The client key or the cluster key itself, in place of `--key-file`.',
  SKEIN_TLS_CA: 'Default of a client command’s `--tls-ca`.',
  SKEIN_OUTER_NETNS: 'Internal: `lab chaos --netns` sets it for the process that it isolates.',
  SKEIN_COMMAND: 'The command’s name in help and hints. Default: `skein`.',
  SKEIN_SEED: 'Makes `lab.simulate` run only this seed.',
  SKEIN_LOCK_KEY: 'Set by `skein lock` for its command: the lock’s key.',
  SKEIN_LOCK_TOKEN: 'Set by `skein lock` for its command: the fencing token.',
  SKEIN_TREE_: 'The prefix of a variable by which `skein lock` and `skein scale run` find their program’s processes.',
  ETCD_LOCK_KEY: 'The same as `SKEIN_LOCK_KEY`, for scripts written for `etcdctl lock`.',
  ETCD_LOCK_REV: 'The same as `SKEIN_LOCK_TOKEN`.',
  SKEIN_SERVERS: 'Set by `skein scale run` for its hook: how many slots must run.',
  SKEIN_GROW_ONLY: 'Also set for the hook: 1 if it must stop no server.',
  SKEIN_SLOT_PREFIX: 'Also set for the hook: a slot’s name without its number.',
  SKEIN_FIRST_SLOT: 'Also set for the hook: the number of the first slot.',
  AWS_ACCESS_KEY_ID: 'Access key for backups to S3.',
  AWS_SECRET_ACCESS_KEY: 'Its secret.',
  AWS_SESSION_TOKEN: 'Its session token, for temporary credentials.',
  AWS_SHARED_CREDENTIALS_FILE: 'Credentials file. Default: `~/.aws/credentials`.',
  AWS_PROFILE: 'Profile in that file. Default: `default`.',
  AWS_DEFAULT_PROFILE: 'Used if `AWS_PROFILE` is not set.',
  AWS_ENDPOINT_URL_S3: 'Default of `--endpoint-url`.',
  AWS_ENDPOINT_URL: 'The same, with lower precedence.',
  AWS_REGION: 'Default of `--region`.',
  AWS_DEFAULT_REGION: 'The same, with lower precedence.',
  AWS_CA_BUNDLE: 'CA certificates for the S3 endpoint.',
  REDIS_URL: 'Default of `skein import --url`.',
  DATABASE_URL: 'Default of `skein export --url`.',
  OTEL_SERVICE_NAME: 'Service name in a client’s default `name`.',
  OTEL_SEMCONV_STABILITY_OPT_IN: '`rpc` selects OpenTelemetry’s stable RPC attributes, `rpc/dup` both old and stable.',
  NO_COLOR: 'Disables coloured output.',
}

/** Options that `Skein.start` requires only for a cluster, and their defaults for a single server. */
const SINGLE_SERVER_DEFAULTS: Readonly<Record<string, string>> = { name: 'S1', listen: '127.0.0.1:7701' }

function requirementOf(name: string, defaults: Readonly<Record<string, string>>): string {
  const value = defaults[name]
  return value === undefined
    ? 'Required.'
    : `Required with \`cluster\` or \`join\`. Otherwise the default is ${code(value)}.`
}

const memberTable = (members: readonly Member[], defaults: Readonly<Record<string, string>> = {}): string =>
  table(
    ['Option', 'Type', 'Description'],
    members.map(({ name, type, doc, isOptional }) => [
      code(name),
      code(type),
      isOptional ? doc : `${doc} ${requirementOf(name, defaults)}`,
    ]),
  )

export function configurationPage(): string {
  return page('Configuration', [
    'Skein has no configuration file. A server takes flags, or options if it is embedded.',
    '## Server flags',
    'The flags of [`skein server`](cli.md#skein-server). `MS` is milliseconds, and a `DURATION` is written like `90s`, `10m` or `1h30m`.',
    optionTable(SERVER_OPTIONS),
    '## Embedded server options',
    'The options of `Skein.open` and `Skein.start`. A name ends in its unit: `Ms` or `Bytes`. A single server needs only `dataDirectory`.',
    memberTable(START_OPTIONS, SINGLE_SERVER_DEFAULTS),
    '`Skein.open` also takes these:',
    memberTable(membersOf('server/embedded/', 'OpenOptions')),
    'In place of `dataDirectory`, a test gives it:',
    memberTable(membersOf('server/embedded/', 'TemporaryOptions')),
    '## Client options',
    'The options of `Skein.connect`.',
    memberTable(CONNECT_OPTIONS),
    '## Environment variables',
    table(
      ['Variable', 'Description'],
      Object.entries(VARIABLES).map(([name, description]) => [code(name), description]),
    ),
    '[`skein etcd`](cli.md#skein-etcd) also reads each of its flags from a variable, such as `ETCD_DATA_DIR` for `--data-dir`.',
  ])
}
