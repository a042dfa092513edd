/**
 * Checks every cut that was ever archived, which would take too long by restoring each. It searches the archived bytes for
 * the tokens of the writes, and the chunks for the names of the objects.
 */
import { ServerArchive, TargetFiles } from '../../../ops/archive/index.ts'
import { inRange, type Target } from '../../../ops/backup/index.ts'
import { latin1 } from '../../../platform/base/index.ts'
import type { ArchivedCut, ArchiveRecord } from '../../../protocol/wire/index.ts'
import { decodeEntries } from '../../../storage/wal/index.ts'
import type { Application } from './application.ts'
import { LARGE_CHUNKS } from './lanes.ts'
import type { Site } from './site.ts'

const TOKEN = /tok\d+x/g
const OBJECT = /large-\d+-\d+-/
/** A cut's time is rounded down. */
const ROUNDING_MS = 1

type Unreached = { readonly group: number; readonly index: number; readonly token: string }

/** Returns the first problem, and the number of cuts. */
export async function audit(
  site: Site,
  application: Application,
): Promise<{ problem: string | undefined; cuts: number }> {
  const { uploads } = site.bucket
  const { world } = site.addMachine().process
  const target: Target = {
    get: async (name) => uploads.get(name)?.bytes,
    list: async (prefix, range) =>
      inRange(
        [...uploads.keys()].filter((name) => name.startsWith(prefix)).map((name) => ({ name, sizeBytes: 0 })),
        range,
      ),
    put: async () => false,
    delete: async () => undefined,
  }
  const [, name = ''] = /^members\/(.+)/m.exec([...uploads.keys()].join('\n')) ?? []
  const archive = new ServerArchive(
    new TargetFiles(world, { location: 'uploads', target, cipher: undefined, isSingleWriter: false }),
    name,
  )
  const state = new AuditState(site, application, archive)
  const records = await archive.list('log')
  for await (const record of archive.recordsAfter({ number: 0, checksum: 0 }, records.at(-1)?.label ?? 0)) {
    const path = archive.pathOf('log', records[record.number - 1]?.name ?? '')
    const problem = await state.add(record, record.number, uploads.get(path)?.machine ?? '')
    if (problem !== undefined) return { problem: `${problem}, in record ${record.number}`, cuts: state.cuts }
  }
  return { problem: undefined, cuts: state.cuts }
}

class AuditState {
  cuts = 0
  readonly #site: Site
  readonly #application: Application
  readonly #archive: ServerArchive
  readonly #tokens = new Set<string>()
  readonly #objectOfChunk = new Map<string, string | undefined>()
  #chunks = new Map<string, number>()
  /** Earlier writes are in the image of the last break, which is not searched. */
  #sinceMs = 0

  constructor(site: Site, application: Application, archive: ServerArchive) {
    this.#site = site
    this.#application = application
    this.#archive = archive
  }

  async add(record: ArchiveRecord, number: number, machine: string): Promise<string | undefined> {
    if (record.state.lastBreak === number) this.#sinceMs = record.state.atMs + ROUNDING_MS
    let unreached = await this.#tokensIn(record)
    for (const cut of record.cuts) {
      this.cuts++
      const isReached = ({ group, index }: Unreached): boolean =>
        cut.logs.some((log) => log.group === group && log.index >= index)
      for (const { token } of unreached.filter(isReached)) this.#tokens.add(token)
      unreached = unreached.filter((entry) => !isReached(entry))
      if (cut.inventory !== undefined) this.#chunks = await this.#archive.inventory(cut.inventory)
      for (const { path, label } of cut.addedChunks) this.#chunks.set(path, label)
      for (const path of cut.removedChunks) this.#chunks.delete(path)
      const problem = this.#checkWrites(cut, machine) ?? this.#checkChunks(cut, machine)
      if (problem !== undefined) return problem
    }
    return undefined
  }

  async #tokensIn({ spilled, entries }: ArchiveRecord): Promise<readonly Unreached[]> {
    const pieces = [...(await Promise.all(spilled.map(async (name) => this.#archive.piece(name)))), entries]
    return pieces
      .flatMap((piece) => decodeEntries(piece) ?? [])
      .flatMap(({ group, entries }) =>
        entries.flatMap(({ index, data }) =>
          (latin1(data).match(TOKEN) ?? []).map((token) => ({ group, index, token })),
        ),
      )
  }

  /** A cut has exactly the writes of its moment, so it is causally consistent. */
  #checkWrites({ atMs }: ArchivedCut, writer: string): string | undefined {
    for (const { token, machine, lane, position, beganMs, acknowledgedMs } of this.#application.acknowledged) {
      if (token === undefined || machine !== writer || beganMs <= this.#sinceMs) continue
      const what = `write ${position} of lane ${lane}`
      if (acknowledgedMs < atMs && !this.#tokens.has(token))
        return `cut-is-prefix: the cut of ${atMs} lacks ${what}, of ${acknowledgedMs}`
      if (beganMs > atMs + ROUNDING_MS && this.#tokens.has(token))
        return `cut-is-prefix: the cut of ${atMs} has ${what}, of ${beganMs}`
    }
    return undefined
  }

  #checkChunks({ atMs }: ArchivedCut, writer: string): string | undefined {
    const objects = Array.from(this.#chunks, ([path, label]) => this.#objectOf(path, label))
    for (const { name, machine, fromMs, untilMs } of this.#application.lifetimes) {
      if (machine !== writer || fromMs >= atMs || untilMs <= atMs + ROUNDING_MS) continue
      const count = objects.filter((object) => object === name).length
      if (count < LARGE_CHUNKS) return `cut-has-chunks: the cut of ${atMs} has ${count} chunks of ${name}`
    }
    return undefined
  }

  #objectOf(path: string, label: number): string | undefined {
    const name = this.#archive.pathOfChunk({ path, label })
    if (!this.#objectOfChunk.has(name)) {
      const { bytes = new Uint8Array() } = this.#site.bucket.uploads.get(name) ?? {}
      this.#objectOfChunk.set(name, OBJECT.exec(latin1(bytes.subarray(0, 100)))?.[0])
    }
    return this.#objectOfChunk.get(name)
  }
}
