/**
 * Watches a prefix in any kind of space and formats the events as lines. After a compaction it reports the
 * gap and resumes at the oldest remaining revision.
 */
import { SkeinError, text } from '../../src/platform/base/index.ts'
import type { AvailableChange, AvailableSpace, AdminClient, ShardedSpace, WatchEvent } from '../../src/client/index.ts'
import { codecs } from '../../src/client/index.ts'
import { escapeText, escapeBytes } from './escape.ts'
import { keyValueOf } from './keyspace.ts'
import type { KeyRange } from './readable-ranges.ts'

export type Line = {
  readonly atMs: number
  readonly what: 'written' | 'deleted' | 'note'
  readonly name: string
  /** The value, truncated for display. */
  readonly value: string
  readonly revision?: number
}

/** Values are truncated to this length for display. */
const VALUE_BYTES = 300

export type WatchListener = {
  readonly onLines: (lines: readonly Line[]) => void
  readonly onEstablished: () => void
  readonly signal: AbortSignal
}

/** Where the watch resumes if the client is replaced. */
export type ResumePoint = { revision?: number; token?: string | undefined }

export async function watchStrong(
  client: AdminClient,
  range: KeyRange,
  place: ResumePoint,
  { onLines, onEstablished, signal }: WatchListener,
): Promise<void> {
  for (;;) {
    const from = place.revision === undefined ? {} : { startRevision: place.revision }
    const watch = client.watch({ ...range, signal, ...from })
    try {
      place.revision ??= (await watch.started) + 1
      onEstablished()
      for await (const { events, revision } of watch) {
        place.revision = revision + 1
        onLines(events.map(lineOf))
      }
      return
    } catch (error) {
      const first = error instanceof SkeinError && error.code === 'compacted' && error.details['compactRevision']
      if (typeof first !== 'number') throw error
      onLines([note(`History was compacted: changes before revision ${first} are missing here.`)])
      place.revision = first
    }
  }
}

export async function watchSharded(
  space: ShardedSpace,
  prefix: Uint8Array,
  place: ResumePoint,
  { onLines, onEstablished, signal }: WatchListener,
): Promise<void> {
  for (;;) {
    const from = place.token === undefined ? {} : { after: place.token }
    const watch = space.with({ codec: codecs.bytes }).watch({ prefix, signal, ...from })
    try {
      await watch.started
      place.token = watch.token
      onEstablished()
      for await (const { events } of watch) {
        place.token = watch.token
        onLines(events.map(({ type, entry }) => lineOf({ type, kv: keyValueOf(entry) })))
      }
      return
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
      onLines([note('History was compacted: changes may be missing here.')])
      place.token = undefined
    }
  }
}

function lineOf({ type, kv }: Pick<WatchEvent, 'type' | 'kv'>): Line {
  const value = kv.value.length > VALUE_BYTES ? `${text(kv.value.subarray(0, VALUE_BYTES))}…` : undefined
  return {
    atMs: Date.now(),
    what: type === 'delete' ? 'deleted' : 'written',
    name: escapeBytes(kv.key),
    value: value === undefined ? escapeBytes(kv.value) : escapeText(value),
    revision: kv.modRevision,
  }
}

export async function watchAvailable(
  space: AvailableSpace,
  prefix: Uint8Array,
  place: ResumePoint,
  { onLines, onEstablished, signal }: WatchListener,
): Promise<void> {
  const watch = space.watch({ prefix, signal, ...(place.token !== undefined && { after: place.token }) })
  await watch.started
  onEstablished()
  for await (const change of watch) {
    if (watch.token !== undefined) place.token = watch.token
    onLines([availableLine(change)])
  }
}

function availableLine(change: AvailableChange): Line {
  if (change.type === 'reset') return note('Changes may be missing here. What there is now follows.')
  const name = `${change.type} ${escapeText(change.map === undefined ? change.name : `${change.map} / ${change.name}`)}`
  const line = (isThere: boolean, value: string): Line => ({
    atMs: Date.now(),
    what: isThere ? 'written' : 'deleted',
    name,
    value: escapeText(value.length > VALUE_BYTES ? `${value.slice(0, VALUE_BYTES)}…` : value),
  })
  if (change.type === 'set') return line(change.has, change.element)
  if (change.type === 'counter') return line(change.value !== undefined, String(change.exact ?? change.value ?? ''))
  return line(change.values.length > 0, change.values.join(' and at the same time '))
}

const note = (value: string): Line => ({ atMs: Date.now(), what: 'note', name: '', value })
