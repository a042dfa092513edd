/** `skein follow run` replicates a running etcd into a Skein cluster, and `skein follow finish` cuts over to Skein. */
import { SkeinError, tlsHintFor } from '../../platform/base/index.ts'
import type { ClientOptions } from '../../client/index.ts'
import { withSession } from '../client-session.ts'
import { parseEndpoints } from '../endpoints.ts'
import { EXIT, refuse } from '../exit.ts'
import { withFlags } from '../flag-wording.ts'
import { followUp } from '../follow-up.ts'
import { readPemFile } from '../option-files.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { finish, withoutToken } from './finish.ts'
import type { Progress, MigrationClusters } from '../../ops/follow/index.ts'
import { startFollowing, follow, retry, transition, unblockWrites } from '../../ops/follow/index.ts'
import { migrationClustersOf } from '../../ops/node/follow/index.ts'

const PROGRESS_INTERVAL_MS = 5_000

export async function followEtcd(
  word: 'run' | 'finish' | 'cancel',
  address: string | undefined,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const endpoints = address === undefined ? [] : parseEndpoints(address)
  return withSession(parsed, async (session) => {
    const { connect, options } = session
    const { tls: _own, ...common } = withoutToken(options)
    const settings = {
      skein: { ...options, endpoints: session.endpoints.addresses },
      etcd: { ...common, ...tlsOf(parsed), endpoints },
    }
    const skein = connect(settings.skein)
    const hasEtcdEndpoints = endpoints.length > 0
    const onRetrying = (reason: string): void => output.progress(`waits: ${reason}`)
    const clusters = migrationClustersOf(
      session.world,
      hasEtcdEndpoints ? connect(settings.etcd) : skein,
      skein,
      onRetrying,
    )
    if (word === 'cancel') return cancel(clusters, hasEtcdEndpoints, parsed, output)
    const running = word === 'finish' ? finish(clusters, settings, session, { parsed, output }) : run(clusters, output)
    return running.catch((error: unknown) => Promise.reject(withEtcdHint(error, endpoints)))
  })
}

/** Names the etcd as the party that failed, with its own flags. Otherwise the error would be taken for Skein's. */
function withEtcdHint(error: unknown, endpoints: readonly string[]): unknown {
  if (!(error instanceof SkeinError) || (error.code !== 'unreachable' && error.code !== 'certificate-refused'))
    return error
  const words = new Set(error.message.split(/:? /))
  if (!endpoints.some((address) => words.has(address))) return error
  const tls = tlsHintFor(error.message)
  const hint =
    tls === undefined
      ? 'Check that the etcd runs at that address. If it uses TLS, give --etcd-ca.'
      : withFlags(tls)
          .replace(/(?: or| and) SKEIN_TLS_CA/, '')
          .replaceAll(/--tls-(ca|cert|key)\b/g, '--etcd-$1')
  const { code, retryable } = error
  const message = `the etcd cannot be reached: ${error.message}`
  return new SkeinError({ code, retryable, message, hint, details: { party: 'etcd' } })
}

function tlsOf(parsed: Parsed): Pick<ClientOptions, 'tls'> {
  const [ca, cert, key] = (['ca', 'cert', 'key'] as const).map((part) => {
    const path = parsed.text(`etcd-${part}`)
    if (path) readPemFile(part, path, `--etcd-${part}`)
    return path
  })
  if (ca === undefined && cert === undefined && key === undefined) return {}
  return { tls: { files: { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) } } }
}

async function run(clusters: MigrationClusters, output: Output): Promise<number> {
  let reportedMs = 0
  const onProgress = (progress: Progress): void => {
    if (Date.now() - reportedMs < PROGRESS_INTERVAL_MS) return
    reportedMs = Date.now()
    if (output.json) output.object(progress)
    else if (progress.revision >= progress.etcd) output.print(`at revision ${progress.revision}, nothing behind`)
    else output.print(`at revision ${progress.revision}, ${progress.etcd - progress.revision} behind`)
  }
  let begin = async (): ReturnType<typeof startFollowing> => startFollowing(clusters)
  for (;;) {
    const { revision } = await begin()
    // An unreachable etcd or Skein endpoint is fatal only at startup. After that, reconnecting is retried.
    begin = async () => retry(clusters, async () => startFollowing(clusters))
    output.progress(`follows the etcd from revision ${revision} on; stop with Ctrl-C, and resume with the same command`)
    try {
      await follow({ ...clusters, onProgress }, () => false)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'invalid-request') throw error
      // Replication is rejected if another process has begun the cutover or cancelled the migration: check the phase.
      const { phase } = await clusters.skein.maintenance.follow({ type: 'look' })
      if (phase === 'following') throw error
      if (phase !== 'equal') {
        output.print(phase === 'open' ? 'the cluster now serves clients' : 'the migration was cancelled')
        return phase === 'open' ? EXIT.ok : EXIT.refused
      }
    }
  }
}

async function cancel(
  clusters: MigrationClusters,
  hasEtcdEndpoints: boolean,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const state = await clusters.skein.maintenance.follow({ type: 'look' })
  if (state.phase === 'open')
    refuse(
      'invalid-request',
      'cannot cancel the migration: the cluster already serves clients, and has writes that the etcd lacks',
      'To roll back, use a snapshot: etcdctl snapshot save FILE, then etcdctl snapshot restore FILE.',
    )
  if (state.alarm !== 0n && !hasEtcdEndpoints)
    refuse(
      'invalid-request',
      'skein follow finish was interrupted, and the etcd may reject writes',
      `Name an address of the etcd, so that its writes are unblocked: ${followUp(parsed, ['follow', 'cancel', 'ADDRESS'])}`,
    )
  await transition(clusters, state.alarm === 0n ? state : await unblockWrites(clusters), { phase: 'cancelled' })
  output.print('cancelled: the cluster rejects clients. The etcd is unchanged.')
  return EXIT.ok
}
