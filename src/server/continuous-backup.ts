/** Connects a server to its archive: the option `backup`, the call `Archived`, and the metrics. */
import { rejectCall } from '../api/etcd/index.ts'
import type { UnaryHandler } from '../api/listener/index.ts'
import { resolveOptions, type BackupOptions, type ServerEvent, type ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { openServerBackup, settingsOf, startWithoutBackup } from '../ops/archive/index.ts'
import type { ArchiveTarget, ServerBackup, WriterStatus } from '../ops/archive/index.ts'
import { err, failure, ok, SkeinError, type Done, type Metrics } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import { ARCHIVED_RESPONSE } from '../protocol/wire/index.ts'

/** Opens `backup.to`, without a request. Rejects with `invalid-request`. */
export type OpenArchiveTarget = (world: World, backup: BackupOptions, dataDirectory: string) => Promise<ArchiveTarget>

/** A target does its own I/O, so the caller of `startServer` supplies it. */
export type StartServerOptions = ServerOptions & { readonly openArchiveTarget?: OpenArchiveTarget | undefined }

type Start = {
  readonly world: World
  readonly options: StartServerOptions
  readonly onEvent: (event: ServerEvent) => void
}

/** A call without a deadline waits this long. */
const MAX_WAIT_MS = 3_600_000
/** The server answers this much before the deadline, so that the client learns why the archive is behind. */
const ANSWER_BEFORE_MS = 100

/** Restores an empty directory if that is due. Calls back at once, with undefined, for a server without `backup`. */
export function openBackup(start: Start, done: Done<ServerBackup | undefined>): void {
  const { world, options } = start
  const { backup, openArchiveTarget, dataDirectory } = options
  if (backup === undefined || backup === false) return done(ok(undefined))
  // A server that cannot start must not take the archive from one that runs.
  const resolved = resolveOptions(options)
  if (!resolved.ok) return done(resolved)
  if (openArchiveTarget === undefined)
    return done(err(failure('unimplemented', 'this runtime has no continuous backup')))
  const open = async (): Promise<void> => {
    const settings = settingsOf(backup)
    const target = await openArchiveTarget(world, backup, dataDirectory)
    world.endOfTurn(() => openServerBackup({ ...start, target }, settings, done))
  }
  open().catch((error: unknown) =>
    world.endOfTurn(() => {
      if (!(error instanceof SkeinError)) throw error
      done(err({ ...failure(error.code, error.message), hint: error.hint }))
    }),
  )
}

/** Runs between the opening of the member and that of its ports. It closes the member if the archive refuses it. */
export function attachBackup(start: Start, backup: ServerBackup | undefined, server: Server, done: Done<Server>): void {
  const source = server.archiveSource()
  const onChecked: Done<void> = (checked) => (checked.ok ? done(ok(server)) : server.close(() => done(checked)))
  if (backup !== undefined) return backup.attach(source, onChecked)
  if (source.identity().isArchived !== true) return done(ok(server))
  return startWithoutBackup(start, source, onChecked)
}

export function archivedHandler({ clock }: World, server: Server, backup: ServerBackup | undefined): UnaryHandler {
  return (_request, call) => {
    if (backup === undefined) {
      const hint = 'Give every server the option `backup`, or --backup-to.'
      return rejectCall(call, {
        ...failure('precondition-failed', `${server.status().name} runs without continuous backup`),
        hint,
      })
    }
    const deadlineMs = Math.min(call.deadlineMs - ANSWER_BEFORE_MS, clock.monotonicMs() + MAX_WAIT_MS)
    return server.archiveSource().catchUp(deadlineMs, (others) => {
      if (!others.ok) return rejectCall(call, others.error)
      return backup.flush(deadlineMs, (flushed) =>
        flushed.ok
          ? call.respond([ARCHIVED_RESPONSE.encode({ others: others.value })])
          : rejectCall(call, flushed.error),
      )
    })
  }
}

export function addArchive(
  metrics: Metrics,
  { lagMs, intervalMs, stopped, problem, requests, sent, imageBytes, replayBytes }: WriterStatus,
): void {
  metrics.gauge(
    'skein_archive_lag_seconds',
    'The age of the oldest write that a restore from the archive would lack, or 0.',
    lagMs / 1000,
  )
  metrics.gauge('skein_archive_interval_seconds', 'How long a write may wait for its upload.', intervalMs / 1000)
  metrics.gauge(
    'skein_archive_stopped',
    '1 if the archive gets no more writes, as when another server has taken it over.',
    stopped ? 1 : 0,
  )
  metrics.gauge('skein_archive_failing', '1 if the last request to the archive’s target has failed.', problem ? 1 : 0)
  metrics.gauge('skein_archive_image_bytes', 'The size of the newest image, which a restore loads first.', imageBytes)
  metrics.gauge(
    'skein_archive_replay_bytes',
    'The records since the newest image, with 32 KiB for each request.',
    replayBytes,
  )
  for (const method of ['get', 'put', 'list', 'delete'] as const)
    metrics.counter('skein_archive_requests_total', 'Requests to the archive’s target.', requests[method], { method })
  metrics.counter(
    'skein_archive_failed_requests_total',
    'Requests to the archive’s target that have failed.',
    requests.failed,
  )
  metrics.counter('skein_archive_sent_bytes_total', 'Bytes uploaded to the archive.', requests.sentBytes)
  metrics.counter('skein_archive_images_total', 'Images uploaded to the archive.', sent.images)
  metrics.counter(
    'skein_archive_breaks_total',
    'Images that were needed because the archived logs could not be continued.',
    sent.breaks,
  )
}
