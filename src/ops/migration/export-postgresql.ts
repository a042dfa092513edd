/**
 * Mirrors the keys under a prefix to a PostgreSQL table: a full comparison, and then a watch. Each transaction also
 * writes the revision that the table has reached, so a restart resumes there without gaps or duplicates.
 */
import { failure, latin1, SkeinError, strictText, utf8 } from '../../platform/base/index.ts'
import { codecs, type Client, type Entry, type View } from '../../client/index.ts'
import { displayKey } from './common.ts'
import { PostgresqlSession } from './postgresql-session.ts'
import { PostgresqlTable, type Checkpoint, type Row } from './postgresql-table.ts'
import { RemoteError, type MigrationClock, type Reporter, type SqlConnection } from './types.ts'

export type Synced =
  | { readonly type: 'resumed'; readonly revision: number }
  | { readonly type: 'compared'; readonly revision: number; readonly written: number; readonly deleted: number }

export type PostgresqlExport = {
  readonly client: Client
  readonly sql: SqlConnection
  readonly clock: MigrationClock
  readonly reporter: Reporter
  /** The name of the Skein space whose keys are exported. */
  readonly space: string
  readonly prefix: string
  readonly schema: string | undefined
  readonly table: string
  /** `once` and `dry-run` return after one full comparison. `follow` runs until it fails, or `signal` is aborted. */
  readonly mode: 'follow' | 'once' | 'dry-run'
  /** Allows replacing or deleting rows of the table that this export did not write (`--overwrite`). */
  readonly overwrite: boolean
  readonly signal: AbortSignal
  /** Called each time the PostgreSQL table is known to match a revision, before watching for later changes. */
  readonly onSynced: (synced: Synced) => void
}

type Compared = Extract<Synced, { type: 'compared' }>

type State = PostgresqlExport & {
  readonly keys: View<Uint8Array>
  readonly target: PostgresqlTable
  readonly session: PostgresqlSession
}

/**
 * Give up if this many full scans in a row fail because their revision is compacted: the next would not finish either.
 */
const MAX_ATTEMPTS = 3

export async function exportPostgresql(options: PostgresqlExport): Promise<void> {
  const { client, sql, clock, schema, prefix, mode, signal, reporter } = options
  const target = new PostgresqlTable(sql, schema, options.table)
  const session = await PostgresqlSession.open(
    sql,
    { schema, name: options.table, quoted: target.quoted },
    mode === 'dry-run',
  )
  const state: State = { ...options, target, session, keys: client.with({ codec: codecs.bytes, prefix }) }
  if (mode !== 'dry-run') {
    const onWait = (): void => reporter.notice('waiting for another export to this table to exit')
    await session.becomeActive({ clock, signal, onWait })
    // Committed at once, so that other exports need not wait for the first comparison.
    if (!signal.aborted) await session.transaction(() => target.create())
  }
  for (let failures = 0; !signal.aborted;) {
    try {
      const { origin, synced } = await session.transaction(async () => {
        await target.create()
        return synchronize(state, mode === 'follow' && failures === 0)
      })
      options.onSynced(synced)
      if (mode !== 'follow') return
      failures = 0
      await follow(state, { origin, revision: synced.revision })
    } catch (error) {
      if (signal.aborted) return
      if (!needsComparison(error) || ++failures > MAX_ATTEMPTS) throw error
    }
  }
}

/** Whether the history is lost, or PostgreSQL has rolled the export back to resolve a deadlock. */
function needsComparison(error: unknown): boolean {
  if (error instanceof RemoteError) return error.code === '40P01'
  return error instanceof SkeinError && ['compacted', 'future-revision', 'wrong-cluster'].includes(error.code)
}

/** Brings the table to a revision, inside a transaction. */
async function synchronize(
  state: State,
  mayResume: boolean,
): Promise<{ readonly origin: string; readonly synced: Synced }> {
  const { client, target, prefix } = state
  const { header, kvs } = await client.range({ prefix, keysOnly: true, limit: 1, withoutCount: true })
  const source = JSON.stringify([state.space, prefix])
  const origin = `${header?.clusterId} ${source}`
  const identity = await client.maintenance.identity()
  const checkpoint = await target.checkpoint()
  const isForeign =
    checkpoint !== undefined &&
    (await isOfOtherData(state, checkpoint, { origin, identity, revision: header?.revision ?? 0 }))
  if (mayResume && checkpoint?.origin === origin && !isForeign && (await isIntact(state, checkpoint.revision))) {
    await target.saveIdentity(origin, identity)
    return { origin, synced: { type: 'resumed', revision: checkpoint.revision } }
  }
  if (!state.overwrite && checkpoint?.origin !== origin && (await target.fingerprint()).rows > 0) {
    // Parse the checkpoint's origin: cluster id, then space and prefix. Version 0.4.0 stored only the cluster id.
    const [, cluster, checkpointSource = source] = /^(\S*)(?: (.*))?$/s.exec(checkpoint?.origin ?? '') ?? []
    if (checkpoint === undefined) refuseTable(state, 'has rows that no export has written')
    if (checkpointSource !== source) refuseTable(state, `mirrors another space or prefix, ${checkpointSource}`)
    if (cluster !== String(header?.clusterId) && kvs.length === 0)
      refuseTable(state, 'mirrors another cluster, and this one has no key with the prefix')
  }
  const rowsBefore = isForeign && !state.overwrite ? (await target.fingerprint()).rows : 0
  const result = await compare(state, origin)
  if ((await client.maintenance.identity()) !== identity && identity !== undefined)
    throw new SkeinError(
      failure('wrong-cluster', 'the cluster’s identity changed during the comparison with the table'),
    )
  if (rowsBefore > 0) await refuseLoss(state, rowsBefore, result)
  await target.saveIdentity(origin, identity)
  return { origin, synced: result }
}

/**
 * Whether the table may hold data that this cluster never had. The origin cannot tell: a cluster keeps its id when it
 * starts on empty disks. Before there is an identity, the only evidence is a revision that has fallen.
 */
async function isOfOtherData(
  { target }: State,
  checkpoint: Checkpoint,
  current: Checkpoint & { readonly identity: string | undefined },
): Promise<boolean> {
  const identity = await target.identity(checkpoint.origin)
  if (identity !== undefined && identity !== current.identity) return true
  return checkpoint.origin.split(' ')[0] !== current.origin.split(' ')[0] || checkpoint.revision > current.revision
}

/** Throws, and so rolls the comparison back, if it has deleted or replaced rows: they may be all that is left. */
async function refuseLoss(state: State, rowsBefore: number, { written, deleted }: Compared): Promise<void> {
  const added = (await state.target.countSeen()) - (rowsBefore - deleted)
  const replaced = written - added
  if (deleted + replaced === 0) return
  const loss = `${deleted} of its rows would be deleted, and ${replaced} replaced`
  refuseTable(state, `mirrors another cluster, or this one before it was restored or lost its data: ${loss}`)
}

function refuseTable({ table }: State, reason: string): never {
  const hint = 'Check the prefix and --table. To replace the rows of this table, add --overwrite.'
  throw new SkeinError({ ...failure('already-exists', `the table ${JSON.stringify(table)} ${reason}`), hint })
}

/**
 * Whether the table's row count and revision sum match Skein's keys at `revision`. Throws if that revision is
 * compacted.
 */
async function isIntact({ keys, target }: State, revision: number): Promise<boolean> {
  let { rows, revisionSum } = await target.fingerprint()
  for await (const page of keys.scan({ revision, keysOnly: true }).pages()) {
    rows -= page.length
    for (const { modRevision } of page) revisionSum -= BigInt(modRevision)
  }
  return rows === 0 && revisionSum === 0n
}

async function compare(state: State, origin: string): Promise<Compared> {
  const { keys, target } = state
  const scan = keys.scan()
  let written = 0
  await target.beginComparison()
  for await (const page of scan.pages()) written += await write(state, page, true)
  const deleted = await target.deleteUnseen(reportKept(state))
  const revision = scan.revision ?? 0
  await target.saveCheckpoint({ origin, revision })
  return { type: 'compared', revision, written, deleted }
}

/** Applies changes. Returns if the table has fallen behind what was written, as after a failover of PostgreSQL. */
async function follow(state: State, { origin, revision: start }: Checkpoint): Promise<void> {
  const { keys, target, session, signal } = state
  let reached = start
  for await (const { revision, events } of keys.watch({ startRevision: start + 1, signal })) {
    // Keep only the last event of each key: one PostgreSQL upsert cannot change the same row twice.
    const latest = [...new Map(events.map((event) => [latin1(event.entry.keyBytes), event])).values()]
    const entries = (kind: string): Entry<Uint8Array>[] =>
      latest.filter(({ type }) => type === kind).map(({ entry }) => entry)
    const isBehind = await session.transaction(async () => {
      // Behind a pooler, several exports may be active.
      const stored = (await target.checkpoint()) ?? { origin, revision: reached }
      if (stored.origin !== origin) throw takenOver(state)
      if (stored.revision < reached) return true
      if (stored.revision >= revision) return false
      await target.delete(
        entries('delete').flatMap((entry) => textKey(state, entry) ?? []),
        reportKept(state),
      )
      await write(state, entries('put'), false)
      await target.saveCheckpoint({ origin, revision })
      return false
    })
    if (isBehind) return
    reached = revision
  }
}

function takenOver({ table }: State): SkeinError {
  const message = `another export has made the table ${JSON.stringify(table)} mirror something else`
  return new SkeinError({ ...failure('contended', message), hint: 'Give each export a --table of its own.' })
}

/**
 * Upserts keys as rows. One that PostgreSQL cannot store is reported, not fatal: a bad value becomes NULL, a bad key
 * gets no row.
 */
async function write(state: State, entries: readonly Entry<Uint8Array>[], markSeen: boolean): Promise<number> {
  const { target, reporter, prefix } = state
  const report = (key: Uint8Array, reason: string): void => reporter.problem(`key ${displayKey(key)}`, reason)
  const rows: Row[] = []
  for (const entry of entries) {
    const key = textKey(state, entry)
    const json = jsonOf(entry.bytes)
    if (key === undefined) report(entry.keyBytes, 'it has no row: text in PostgreSQL is UTF-8 without NUL')
    else rows.push({ key, json, revision: entry.modRevision })
    if (key !== undefined && json === null) report(entry.keyBytes, 'its value is NULL in the table: it is not JSON')
  }
  const rejected = new Map<string, string>()
  const written = await target.upsert(rows, markSeen, ({ key }, reason) => rejected.set(key, reason))
  const withoutValues = rows
    .filter(({ key }) => rejected.has(key))
    .map(({ key, revision }) => ({ key, revision, json: null }))
  const rowless: string[] = []
  const nulled = await target.upsert(withoutValues, markSeen, ({ key }, reason) => {
    rejected.delete(key)
    rowless.push(key)
    report(utf8(prefix + key), `it has no row: ${reason}`)
  })
  for (const [key, reason] of rejected) report(utf8(prefix + key), `its value is NULL in the table: ${reason}`)
  // An earlier version must not stay. A full sync deletes it as unseen.
  if (!markSeen) await target.delete(rowless, reportKept(state))
  return written + nulled
}

const reportKept =
  ({ reporter, prefix }: State) =>
  (key: string, reason: string): void =>
    reporter.problem(`key ${displayKey(utf8(prefix + key))}`, `its old row cannot be deleted: ${reason}`)

function textKey({ prefix }: State, { keyBytes }: Entry<Uint8Array>): string | undefined {
  const key = strictText(keyBytes.subarray(utf8(prefix).length))
  return key?.includes('\0') === true ? undefined : key
}

/**
 * Decodes a value as JSON text, or returns null if it is not JSON. Strips a byte-order mark, as `codecs.json()` does.
 */
function jsonOf(bytes: Uint8Array): string | null {
  const json = strictText(bytes)?.replace(/^\uFEFF/, '') ?? ''
  try {
    JSON.parse(json)
    return json
  } catch {
    return null
  }
}
