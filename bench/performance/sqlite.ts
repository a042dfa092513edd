/** Puts, gets and pages of an embedded server, against `node:sqlite` in the same process. */
import { join } from 'node:path'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { makeDirectory } from '../cleanup.ts'
import { openSqlite, type Sqlite } from '../node-sqlite.ts'
import { medianOf, pause } from '../operations/row.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, shown, WRITE_ROUND_MS, type Result } from './section.ts'

const RECORDS = 20_000
const OWNERS = 20
const PAGE = 50
const READ_ROUND_MS = 1_000

type Note = { readonly owner: number; readonly id: number; readonly text: string }
/** Each read returns decoded records, as a request handler needs them. */
type Store = {
  readonly put: (note: Note) => Promise<unknown>
  readonly get: (note: Note) => Promise<readonly (Note | undefined)[]>
  readonly page: (note: Note) => Promise<readonly Note[]>
}
export type SqliteComparison = {
  readonly peers: readonly string[]
  readonly about: string
  readonly rows: Result['table']
}

const LOADS = [
  { title: 'lone gets', call: 'get', inFlight: 1 },
  { title: `lone pages of ${PAGE}`, call: 'page', inFlight: 1 },
  { title: 'lone puts', call: 'put', inFlight: 1 },
  { title: 'puts, 50 in flight', call: 'put', inFlight: 50 },
] as const

export async function besideSqlite(rounds: number, scale: number): Promise<SqliteComparison> {
  const db = await openSqlite(join(makeDirectory('sqlite-bench-'), 'notes.db'))
  if (db === undefined) return { peers: [], about: 'SQLite was skipped: it needs Node.js 22.13 or later.', rows: [] }
  const length = Math.max(OWNERS * PAGE, RECORDS * scale)
  const notes = Array.from({ length }, (_, id): Note => ({ owner: id % OWNERS, id, text: 'n'.repeat(160) }))
  const skein = await startSkeinStore(notes)
  const sides = [skein, sqliteStore(db, notes)]
  for (const side of sides) await checkAnswers(side, notes[7] as Note)

  const rows = [['**one instance, calls a second**', '', '**SQLite**']]
  for (const { title, call, inFlight } of LOADS) {
    const measure = async (side: Store): Promise<number> => {
      const perSecond = await rate(
        side[call],
        notes,
        inFlight,
        (call === 'put' ? WRITE_ROUND_MS : READ_ROUND_MS) * scale,
      )
      if (call === 'put' && side === skein) await pause(CHECKPOINT_WAIT_MS * scale)
      return perSecond
    }
    await inTurns(sides, 1, measure)
    const rates = await inTurns(sides, rounds, measure)
    rows.push([title, ...rates.map((side) => shown(medianOf(side))), ratioCell(rates)])
  }
  const peer = `SQLite ${String(db.prepare('select sqlite_version() as version').all()[0]?.['version'])}`
  db.close()
  await skein.stop()
  const about = `The last rows use ${shown(length)} JSON records with one index, and \`node:sqlite\` in WAL mode with \
\`synchronous=FULL\`: both fsync each commit.`
  return { peers: [peer], about, rows }
}

async function startSkeinStore(notes: readonly Note[]): Promise<Store & { readonly stop: () => Promise<void> }> {
  const { Skein } = await import('skein')
  const [port] = await freePorts(1)
  const server = await Skein.start({ dataDirectory: makeDirectory('skein-bench-'), listen: `127.0.0.1:${port}` })
  await server.ready({ featureLevel: true })
  const view = server.client.with<Note>({ prefix: 'notes/' })
  await server.client.writeMany(notes.map((note) => view.op.put(`${note.id}`, note)))
  const byOwner = view.index(['owner', 'id'])
  await byOwner.build()
  return {
    put: async (note) => view.put(`${note.id}`, note),
    get: async ({ id }) => [(await view.get(`${id}`))?.value],
    page: async ({ owner }) => (await byOwner.where({ owner }).page({ limit: PAGE })).entries.map(({ value }) => value),
    stop: async () => server.stop(),
  }
}

function sqliteStore(db: Sqlite, notes: readonly Note[]): Store {
  db.exec('pragma journal_mode = wal; pragma synchronous = full')
  db.exec('create table notes (id text primary key, note text)')
  db.exec("create index by_owner on notes (note ->> 'owner', note ->> 'id')")
  const upsert = db.prepare('replace into notes values (?, ?)')
  const put = (note: Note): unknown => upsert.run(`${note.id}`, JSON.stringify(note))
  const reader = (rest: string): ((value: unknown) => readonly Note[]) => {
    const statement = db.prepare(`select note from notes where ${rest}`)
    return (value) => statement.all(value).map(({ note }) => JSON.parse(note as string) as Note)
  }
  const [byId, byOwner] = [reader('id = ?'), reader(`note ->> 'owner' = ? order by note ->> 'id' limit ${PAGE}`)]
  db.exec('begin')
  notes.forEach(put)
  db.exec('commit')
  return {
    put: async (note) => put(note),
    get: async ({ id }) => byId(`${id}`),
    page: async ({ owner }) => byOwner(owner),
  }
}

async function checkAnswers(store: Store, note: Note): Promise<void> {
  const [[found], page] = [await store.get(note), await store.page(note)]
  if (found?.id !== note.id || page.length !== PAGE || page.some(({ owner }) => owner !== note.owner))
    throw new Error('a store answers wrongly')
}

async function rate(
  call: (note: Note) => Promise<unknown>,
  notes: readonly Note[],
  inFlight: number,
  forMs: number,
): Promise<number> {
  const startMs = performance.now()
  let calls = 0
  const caller = async (): Promise<void> => {
    for (; performance.now() - startMs < forMs; calls++)
      await call(notes[Math.floor(Math.random() * notes.length)] as Note)
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  return (1_000 * calls) / (performance.now() - startMs)
}
