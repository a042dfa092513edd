/**
 * `skein etcd` runs one server with the flags and variables of an etcd, so that it can take the place of one in a
 * compose file.
 */
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { quote } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import { parseOptions } from '../options.ts'
import type { Output } from '../output.ts'
import { translate } from './etcd-flags.ts'
import type { Translated } from './etcd-flags.ts'
import { runServer, SERVER_OPTIONS } from './server.ts'
import { storedIdentity } from './stored-identity.ts'

export async function runEtcd(parsed: Parsed, output: Output): Promise<number> {
  const translated = translate(parsed.positionals, process.env)
  const { dataDirectory, words, access, warnings } = translated
  if (existsSync(join(dataDirectory, 'member'))) await rejectEtcdDataDirectory(translated)
  const identity = await storedIdentity(dataDirectory)
  if (identity === undefined) refuseNewCluster(translated)
  for (const warning of warnings) output.progress(`skein etcd: ${warning}`)
  // etcd ignores --initial-cluster-token once it has data.
  const token = identity?.token === undefined ? [] : [`--cluster-token=${identity.token}`]
  return runServer(parseOptions('server', [...words, ...token], SERVER_OPTIONS), output, { isAlone: true, access })
}

/** Rejects an etcd data directory, with a migration hint. Converting it in place would prevent a rollback. */
async function rejectEtcdDataDirectory({ name, dataDirectory, address, settings }: Translated): Promise<never> {
  const { values, fromVariables } = settings
  // A path that begins with a dash would be taken for an option.
  const source = dataDirectory.startsWith('-') ? resolve(dataDirectory) : dataDirectory
  // Restore inside the data directory, which in a container may be the only persistent volume.
  const target = join(source, 'skein')
  // Suggest the variable if it was used, because a flag that conflicts with its variable is rejected.
  const restart = `start this again with ${fromVariables.has('data-dir') ? 'ETCD_DATA_DIR=' : '--data-dir '}${quote(target)}`
  const message = `${dataDirectory} has the data of an etcd, which stays as it is`
  if ((await storedIdentity(target)) !== undefined)
    refuse('data-mismatch', message, `Its data was taken over already: ${restart}`)
  const token = values.get('initial-cluster-token') ?? ''
  const options = [
    `--data ${quote(target)} --name ${quote(name)} --cluster ${quote(`${name}=${address}`)}`,
    ...(token === '' ? [] : [`--cluster-token=${quote(token)}`]),
  ].join(' ')
  // Without the WAL in its usual place, a restore cannot check that the database has every write.
  const snapshot = join(source, 'snapshot.db')
  const hint = values.get('wal-dir')
    ? `Save a snapshot of that etcd (etcdctl snapshot save ${quote(snapshot)}), stop it, restore the snapshot, and ${restart}: ${commandLine(`restore ${quote(snapshot)} ${options}`)}`
    : `Stop that etcd, take its data over, and ${restart}: ${commandLine(`restore ${quote(source)} ${options}`)}`
  return refuse('data-mismatch', message, hint)
}

/** Refuses to bootstrap where etcd would refuse too. Otherwise an unmounted volume would look like data loss. */
function refuseNewCluster({ dataDirectory, settings: { values } }: Translated): void {
  const empty = `${dataDirectory} has no data`
  if (values.get('initial-cluster-state') === 'existing')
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
