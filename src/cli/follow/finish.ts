/**
 * `skein follow finish`: the cutover of a live migration from etcd to Skein. etcd must receive no writes meanwhile:
 * either clients cannot reach it, or an alarm blocks its writes.
 */
import { createInterface } from 'node:readline/promises'
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import type { CommandSession } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { startFollowing, follow, withWritesBlocked, type MigrationClusters } from '../../ops/follow/index.ts'
import { startWatchdog, type WatchdogSettings } from './start-watchdog.ts'
import { cutOver, type Compared } from '../../ops/node/follow/index.ts'

const PROBE_MS = 2_000

/** Drops the auth token from client options: a user's password is valid on both etcd and Skein, but a token is not. */
export function withoutToken({ auth, ...options }: CommandSession['options']): CommandSession['options'] {
  return auth === undefined ? options : { ...options, auth: { username: auth.username, password: auth.password } }
}

export async function finish(
  clusters: MigrationClusters,
  settings: WatchdogSettings,
  session: CommandSession,
  { parsed, output }: { readonly parsed: Parsed; readonly output: Output },
): Promise<number> {
  const stopsWrites = parsed.flag('stop-writes')
  const state = await startFollowing(clusters)
  await follow(clusters, ({ revision, etcd }) => revision >= etcd)
  if (!stopsWrites && !parsed.flag('while-etcd-answers')) await requireEtcdUnreachable(clusters.etcd, session)
  await confirm(parsed, output)
  const timedCutover = async (
    currentSides: MigrationClusters,
    fromState: typeof state,
  ): Promise<Compared & { readonly tookMs: number }> => {
    const beganMs = performance.now()
    const compared = await cutOver(
      currentSides,
      { client: currentSides.etcd, endpoints: settings.etcd.endpoints },
      { client: currentSides.skein, endpoints: settings.skein.endpoints },
      fromState,
    )
    return { ...compared, tookMs: Math.round(performance.now() - beganMs) }
  }
  const compared = stopsWrites
    ? await withWritesBlocked(clusters, async () => startWatchdog(settings), state, timedCutover)
    : await timedCutover(clusters, state)
  if (output.json) {
    output.object(compared)
    return EXIT.ok
  }
  const { revision, hash, leases, users, tookMs } = compared
  output.print(`equal at revision ${revision}: all keys (checksum ${hash}), ${leases} leases, ${users} users`)
  if (stopsWrites) output.print(`the etcd has accepted no writes for ${tookMs} ms`)
  output.print('the cluster now serves clients. Stop the etcd permanently, and point its clients here.')
  output.print('a rollback now needs a snapshot: etcdctl snapshot save FILE')
  return EXIT.ok
}

/** Fails if the source etcd is still reachable at its advertised URLs, where clients would write or read stale data. */
async function requireEtcdUnreachable(etcd: Client, session: CommandSession): Promise<void> {
  const { header } = await etcd.range({ key: 'x', countOnly: true })
  const { members } = await etcd.memberList({ linearizable: true })
  const addresses = new Set(members.flatMap(({ clientUrls }) => clientUrls.map(addressOfUrl)))
  const options = withoutToken(session.options)
  const reached = await Promise.all(
    [...addresses].map(async (address) =>
      (await responds(session.connect({ ...options, endpoints: [address] }), address, header?.clusterId))
        ? address
        : undefined,
    ),
  )
  const reachable = reached.filter((address) => address !== undefined)
  if (reachable.length === 0) return
  const hint =
    'Add --stop-writes, which blocks its writes with an alarm. Or restart each of its members with another --listen-client-urls and the old --advertise-client-urls, and name one of the new addresses here.'
  refuse('invalid-request', `clients still reach the etcd at ${reachable.join(', ')}`, hint)
}

/**
 * True if the source etcd responds at `address`, even with an error. The cluster id tells it from Skein at that
 * address.
 */
async function responds(client: Client, address: string, clusterId: bigint | undefined): Promise<boolean> {
  try {
    const { header } = await client.status(address, { timeoutMs: PROBE_MS })
    return header?.clusterId === clusterId
  } catch (error) {
    return !(error instanceof SkeinError) || !['unreachable', 'timed-out', 'connection-lost'].includes(error.code)
  } finally {
    client.close()
  }
}

const CONSEQUENCES = {
  stopped:
    'The etcd now stops accepting writes, and both sides are compared. If they are equal, this cluster serves clients, and a rollback needs a snapshot. Programs that read from the etcd get stale values until you stop it. If they differ, the etcd accepts writes again.',
  hidden:
    'Both sides are compared now. If they are equal, this cluster serves clients, and a rollback needs a snapshot.',
} as const

async function confirm(parsed: Parsed, output: Output): Promise<void> {
  if (parsed.flag('yes')) return
  output.progress(parsed.flag('stop-writes') ? CONSEQUENCES.stopped : CONSEQUENCES.hidden)
  if (!process.stdin.isTTY) usage(`${commandLine('follow finish')} needs confirmation to open the cluster: add --yes`)
  const lines = createInterface({ input: process.stdin, output: process.stderr })
  const response = await lines.question('Go on? (yes) ')
  lines.close()
  if (response.trim() !== 'yes') usage('the cutover was not confirmed, so nothing was changed')
}
