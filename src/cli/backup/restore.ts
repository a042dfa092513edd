/** `skein restore`: creates a new cluster from a backup, or restores spaces and objects into a running one. */
import { withDisk } from '../../ops/node/backup-files/index.ts'
import { CLIENT_OPTIONS } from '../client-session.ts'
import { usage } from '../exit.ts'
import { flag, isGiven, option, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import type { Output } from '../output.ts'
import { ENCRYPTION_OPTION } from './encryption-key.ts'
import { checkSelection, CLOCK_STEP_OPTIONS, isArchive, isIntoSingleServer } from './known-target.ts'
import { isBucket, S3_OPTIONS } from './s3-settings.ts'
import { DEFAULT_PORT, DEFAULT_SERVERS } from '../../ops/node/supervisor/index.ts'

export const RESTORE_OPTIONS: OptionSpecs = {
  ...CLIENT_OPTIONS,
  'whole-cluster': flag('restore everything into a running, empty cluster; repeat it to resume'),
  'dry-run': flag('print the plan, change nothing, and exit as the restore would'),
  'no-pause-queues': flag('let workers run the restored jobs at once, even those that ran after the backup'),
  'keep-revisions': flag('keep the history, and continue at the backup’s revision, so that fencing tokens can repeat'),
  abandon: flag('with --whole-cluster and no backup: give up an unfinished restore, and keep what it has restored'),
  space: option('NAME', 'restore into this space of a running cluster, created if missing (default: none)'),
  'all-spaces': flag('restore everything except the space default into a running cluster'),
  replicas: option(
    'N',
    'with --space or --all-spaces: number of replicas of a new space (default: as in the backup, else 3)',
  ),
  data: option('DIR', 'restore everything into the data directory of a single server (default: none)'),
  name: option('NAME', 'this server’s name in --cluster (required with --cluster)'),
  cluster: option(
    'S1=HOST:PORT,…',
    'with --data: restore only the space default, for one of these members of a new cluster (default: a single server)',
  ),
  'cluster-token': option(
    'TEXT',
    'with --cluster: token of the new cluster; pass the same one to skein server (default: empty)',
  ),
  'up-data': option('DIR', 'create a whole local cluster, for skein up --data DIR (default: none)'),
  servers: option('N', `with --up-data: number of servers (default ${DEFAULT_SERVERS})`),
  port: option(
    'PORT',
    `with --up-data: port of the first server; the others use the following ports (default ${DEFAULT_PORT})`,
  ),
  ...ENCRYPTION_OPTION,
  ...S3_OPTIONS,
  at: option(
    'SNAPSHOT|TIME',
    'snapshot to restore, as named by skein backup list; of an archive, a moment such as 30m or 2026-03-01T14:30 (default: the newest)',
  ),
  ...CLOCK_STEP_OPTIONS,
  bucket: option('NAME', 'restore this bucket into a running cluster (default: none)'),
  prefix: option('TEXT', 'with --bucket: only objects with this key prefix (default: all)'),
  file: option('NAME', 'with --bucket: only the object with this key (default: all)'),
  to: option('BUCKET', 'with --bucket: destination bucket (default: the same name)'),
  'allow-public': flag(
    'restore private objects into a public bucket, or a space that had users into a cluster without any',
  ),
  force: flag('overwrite existing objects'),
  'cluster-key-file': option(
    'FILE',
    'with --data or --up-data: the old cluster’s key, which keeps access keys and auth tokens valid (default: a new key)',
  ),
  follow: flag('with an etcd snapshot: prepare the new cluster to follow that etcd; see skein help follow'),
  'pause-queues': { ...flag('the default'), hidden: true },
  'bump-revision': { ...option('N', 'skip at least this many revisions'), hidden: true },
}

const NOT_FOR_ABANDON: readonly string[] = [
  ...Object.keys({ ...ENCRYPTION_OPTION, ...S3_OPTIONS }),
  ...'at prefix file to replicas allow-public keep-revisions no-pause-queues'.split(' '),
]
const NEW_CLUSTER: readonly string[] = 'up-data name cluster cluster-token servers port cluster-key-file'.split(' ')
const RUNNING_CLUSTER: readonly string[] = 'endpoints timeout user replicas force'.split(' ')

/** The modes in their order of precedence, each with the options that it neither uses nor rejects. */
const MODES: readonly (readonly [option: string, ignored: readonly string[]])[] = [
  ['bucket', [...NEW_CLUSTER, 'space', 'all-spaces', 'replicas', 'keep-revisions', 'no-pause-queues']],
  ['space', ['cluster-key-file', 'force']],
  ['all-spaces', ['cluster-key-file']],
  ['up-data', RUNNING_CLUSTER],
  ['data', [...RUNNING_CLUSTER, 'servers', 'port']],
]

const OPPOSITES = [
  ['pause-queues', 'no-pause-queues'],
  ['bump-revision', 'keep-revisions'],
] as const

function warnOfOtherModes(parsed: Parsed): void {
  const mode = MODES.find(([name]) => isGiven(parsed, name))
  if (mode !== undefined) warnIfGiven(parsed, mode[1], `with --${mode[0]}`)
}

export async function restore(parsed: Parsed, output: Output): Promise<number> {
  if (
    parsed.flag('follow') &&
    ['space', 'all-spaces', 'bump-revision', 'bucket', 'pause-queues'].some(
      (name) => parsed.text(name) !== undefined || parsed.flag(name),
    )
  )
    usage('--follow creates a cluster with the revisions of the etcd: use it with --up-data or --data alone')
  for (const [one, other] of OPPOSITES)
    if (isGiven(parsed, one) && isGiven(parsed, other)) usage(`give either --${one} or --${other}, not both`)
  const [file, ...extra] = parsed.positionals
  const restoreCluster = async (): Promise<number> =>
    (await import('./restore-whole-cluster.ts')).restoreCluster(parsed, output)
  if (parsed.flag('abandon')) {
    if (file !== undefined || !parsed.flag('whole-cluster'))
      usage('--abandon requires --whole-cluster, and takes no backup')
    if (parsed.flag('dry-run')) usage('--abandon has no --dry-run')
    warnIfGiven(parsed, NOT_FOR_ABANDON, 'with --abandon')
    return restoreCluster()
  }
  if (file === undefined || extra.length > 0)
    usage(`skein restore takes one backup file, but got ${parsed.positionals.length} arguments`)
  const hasArchive = await isArchive(file, parsed, output)
  checkSelection(parsed, file, hasArchive)
  if (!isBucket(file)) warnIfGiven(parsed, Object.keys(S3_OPTIONS), 'without an s3:// backup')
  if (hasArchive) return (await import('./archive/restore.ts')).restoreArchive(parsed, output, restore)
  if (parsed.flag('whole-cluster')) return restoreCluster()
  warnOfOtherModes(parsed)
  if (isIntoSingleServer(parsed)) return (await import('./restore-directory.ts')).restoreDirectory(file, parsed, output)
  const isIntoSpaces = parsed.flag('all-spaces') || parsed.text('space') !== undefined
  const [{ openSource }, { restoreOneBucket }, { restoreSpaces }, { createCluster }] = await Promise.all([
    import('./restore-source.ts'),
    import('./restore-objects.ts'),
    import('./restore-space.ts'),
    import('./restore-new-cluster.ts'),
  ])
  return withDisk(async (world) => {
    const source = await openSource(world, file, parsed, output)
    if (source.snapshot !== undefined && parsed.text('bucket') !== undefined)
      return restoreOneBucket(parsed, output, source.snapshot)
    return isIntoSpaces ? restoreSpaces(parsed, output, source) : createCluster(world, parsed, output, source)
  })
}
