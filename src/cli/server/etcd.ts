/**
 * `skein etcd` runs one server configured by etcd's flags and `ETCD_*` variables, as a drop-in replacement in a Compose
 * file or kubeadm's static pod.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { quote } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import { parseOptions, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { translate, type Translated } from './etcd-flags.ts'
import { initialNames, peeringOf } from './etcd-peers.ts'
import type { EtcdVariables } from './etcd-settings.ts'
import { runServer, SERVER_OPTIONS } from './server.ts'
import { storedIdentity } from './stored-identity.ts'

export async function runEtcd(parsed: Parsed, output: Output): Promise<number> {
  const translated = await translateForData(parsed.positionals, process.env)
  const { dataDirectory, words, access, listeners, warnings } = translated
  // Skein's identity counts first: an etcd that was started in Skein's directory began empty beside Skein's data.
  const identity = await storedIdentity(dataDirectory)
  const etcdData = join(dataDirectory, 'member')
  const hasEtcdData = statSync(etcdData, { throwIfNoEntry: false })?.isDirectory() === true
  if (identity === undefined && hasEtcdData) await rejectEtcdDataDirectory(translated)
  if (identity === undefined) refuseNewCluster(translated)
  if (hasEtcdData)
    output.progress(
      `skein etcd: an etcd has run in Skein's directory. Skein serves its own data, without what that etcd stored in ${etcdData}. Move that directory away and restart, so that Skein can keep etcd from starting here.`,
    )
  const hasKey = existsSync(join(dataDirectory, 'cluster-key'))
  const { peers, ...peering } = peeringOf(translated, { identity, hasKey })
  for (const warning of [...warnings, ...peering.warnings]) output.progress(`skein etcd: ${warning}`)
  // Use the stored cluster token on a restart, because etcd ignores `--initial-cluster-token` once it has data.
  const token = identity?.token === undefined ? [] : [`--cluster-token=${identity.token}`]
  const server = parseOptions('server', [...words, ...peering.words, ...token], SERVER_OPTIONS)
  return runServer(server, output, {
    access,
    foundsByMajority: true,
    listeners: { ...listeners, ...(peers && { peers }) },
  })
}

/**
 * Earlier releases kept a line end or quotes in `ETCD_NAME`. A server that they created keeps that name: its identity
 * has it, and so does its default data directory.
 */
export async function translateForData(words: readonly string[], variables: EtcdVariables): Promise<Translated> {
  const translated = translate(words, variables)
  const { ETCD_NAME: exactName, ...others } = variables
  if (!translated.settings.fromVariables.has('name') || exactName === translated.name) return translated
  const earlier = translate([...words, `--name=${exactName}`], others)
  return (await storedIdentity(earlier.dataDirectory))?.name === exactName ? earlier : translated
}

/**
 * Rejects a data directory written by etcd, with a migration hint. Converting it in place would prevent a return to
 * etcd.
 */
async function rejectEtcdDataDirectory({ name, dataDirectory, address, settings }: Translated): Promise<never> {
  const { values, fromVariables } = settings
  // Make a path that begins with a dash absolute, or the suggested command would read it as an option.
  const source = dataDirectory.startsWith('-') ? resolve(dataDirectory) : dataDirectory
  // Suggest restoring into a subdirectory of etcd's data directory, which in a container may be the only persistent
  // volume.
  const target = join(source, 'skein')
  // Suggest ETCD_DATA_DIR if that named the directory, because a `--data-dir` flag that conflicts with it is rejected.
  const restart = `start this again with ${fromVariables.has('data-dir') ? 'ETCD_DATA_DIR=' : '--data-dir '}${quote(target)}`
  const message = `${dataDirectory} has the data of an etcd, which stays as it is`
  if ((await storedIdentity(target)) !== undefined)
    refuse('data-mismatch', message, `Its data was taken over already: ${restart}`)
  // Members that each took over their own directory would be separate clusters.
  if (initialNames(values).size > 1)
    refuse(
      'data-mismatch',
      message,
      'Skein cannot join the members of an etcd. Take that etcd over into one server with skein follow, and add the others on empty directories.',
    )
  const token = values.get('initial-cluster-token') ?? ''
  const options = [
    `--data ${quote(target)} --name ${quote(name)} --cluster ${quote(`${name}=${address}`)}`,
    ...(token === '' ? [] : [`--cluster-token=${quote(token)}`]),
    // No write is turned back, and watches must resume at their revision.
    '--keep-revisions',
  ].join(' ')
  // With `--wal-dir`, suggest a snapshot: a restore from the data directory needs the WAL to check that no write is
  // missing.
  const snapshot = join(source, 'snapshot.db')
  const hint = values.get('wal-dir')
    ? `Stop all clients, watchers too, save a snapshot of that etcd (etcdctl snapshot save ${quote(snapshot)}), stop it, restore the snapshot, and ${restart}: ${commandLine(`restore ${quote(snapshot)} ${options}`)}`
    : `Stop that etcd, take its data over, and ${restart}: ${commandLine(`restore ${quote(source)} ${options}`)}`
  return refuse('data-mismatch', message, hint)
}

/**
 * Refuses to bootstrap an empty data directory where etcd would too. Otherwise an unmounted volume would look like data
 * loss.
 */
function refuseNewCluster({ dataDirectory, settings: { values } }: Translated): void {
  const empty = `${dataDirectory} has no data`
  if (values.get('initial-cluster-state') === 'existing' && initialNames(values).size < 2)
    refuse(
      'data-mismatch',
      `${empty}, but --initial-cluster-state is existing`,
      'Name the directory with the data in --data-dir, or begin an empty cluster with --initial-cluster-state new.',
    )
  const wal = values.get('wal-dir') ?? ''
  if (existsSync(wal) && readdirSync(wal).some((file) => file.endsWith('.wal')))
    refuse(
      'data-mismatch',
      `${empty}, but --wal-dir ${wal} has the write-ahead log of an etcd`,
      'Name the directory of that etcd in --data-dir, or leave out --wal-dir to begin an empty cluster.',
    )
}
