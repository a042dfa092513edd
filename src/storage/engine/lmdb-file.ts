/**
 * Finds the current LMDB data file and verifies it (`lmdb-check.ts`) before LMDB opens it. Source: LMDB `mdb.c`,
 * mdb_env_read_header, mdb_pick_meta.
 */
import { err, failure, ok, text, utf8, type Failure, type Result } from '../../platform/base/index.ts'
import type { DiskFile, World } from '../../platform/world/index.ts'
import { createLmdbCheck, type LmdbCheck } from './lmdb-check.ts'
import type { TreeContent, Problem } from './lmdb-check-pages.ts'
import { FORMAT, type Meta, metaAt, PAGE_BYTES } from './lmdb-pages.ts'

export const FILE = 'data.mdb'
/** Temporary name of a new LMDB data file while it is being created. */
export const NEW_FILE = 'new.mdb'

/** Pointer file that names the current data file. The first defragmentation creates it. */
const CURRENT = 'current'
const COMPACTED = /^data-(\d{1,15})\.mdb$/

/** Whether a directory with these files has ever held a store. */
export function hasStore(names: readonly string[]): boolean {
  return names.some((name) => name === FILE || name === CURRENT || COMPACTED.test(name))
}

/**
 * Finds the name of the current data file. `names` lists the directory. Failures: engine-damaged, and errors of the
 * disk.
 */
export function currentFile(
  world: World,
  directory: string,
  names: readonly string[],
  done: (result: Result<string>) => void,
): void {
  const path = `${directory}/${CURRENT}`
  if (!names.includes(CURRENT)) return done(fileWithoutPointer(path, names))
  world.disk.readWhole(path, PAGE_BYTES, (read) => {
    if (!read.ok) return done(read)
    const name = text(read.value).trim()
    if (name === FILE || COMPACTED.test(name)) return done(ok(name))
    return done(
      err(failure('engine-damaged', `${path} does not name an LMDB data file of this engine`, { file: path })),
    )
  })
}

/** Refuses if the pointer file must have existed, because a wrong guess would serve outdated data. */
function fileWithoutPointer(pointer: string, names: readonly string[]): Result<string> {
  const leftover = names.includes(FILE) ? fileAfter(FILE) : undefined
  const candidates = names.filter((name) => COMPACTED.test(name))
  if (candidates.every((name) => name === leftover)) return ok(FILE)
  return err({
    ...failure('engine-damaged', `${pointer} is missing; it should name ${candidates.join(' or ')}`, { file: pointer }),
    hint: 'Copy the data directory, then write that name into the file. Otherwise replace the server: skein member replace',
  })
}

/** Durably makes `name` the current data file. */
export function setCurrentFile(
  world: World,
  directory: string,
  name: string,
  done: (result: Result<void>) => void,
): void {
  world.disk.replace(`${directory}/${CURRENT}`, [utf8(`${name}\n`)], done)
}

/** The file name for the next defragmented copy of `name`. */
export function fileAfter(name: string): string {
  return `data-${Number(COMPACTED.exec(name)?.[1] ?? 0) + 1}.mdb`
}

/** The data files and locks among `names` that do not belong to `current`. */
export function otherFiles(names: readonly string[], current: string): readonly string[] {
  return names.filter((name) => {
    const file = name.replace(/-lock$/, '')
    return file !== current && (file === FILE || COMPACTED.test(file))
  })
}

/** Concurrent disk reads during the LMDB file check, so that I/O overlaps with verification. */
const MAX_CONCURRENT_READS = 2
/** Trailing free pages may never have been written, so the last page may lie this far past the end of the file. */
const MAX_UNWRITTEN_PAGES = 1 << 20

/**
 * Verifies, over many turns, that the file is safe for LMDB to open. Above `wholeBytes` only the meta pages are
 * checked. Failures: engine-damaged, data-newer, and disk errors.
 */
export function checkFile(
  world: World,
  path: string,
  trees: ReadonlyMap<string, TreeContent>,
  wholeBytes: number,
  done: (result: Result<void>) => void,
): void {
  // Also check that LMDB will be able to open its lock file, which it creates if there is none.
  const openLock = (): void =>
    world.disk.open(`${path}-lock`, { create: true }, (lock) => (lock.ok ? lock.value.close(done) : done(lock)))
  world.disk.open(path, { create: false }, (opened) => {
    if (!opened.ok) return done(opened)
    const file = opened.value
    const end = (result: Result<void>): void => file.close(() => (result.ok ? openLock() : done(result)))
    return file.size((size) => {
      if (!size.ok) return end(size)
      const filePages = Math.floor(size.value / PAGE_BYTES)
      return file.read(0, 2 * PAGE_BYTES, (head) => {
        if (!head.ok) return end(head)
        const meta = newestMeta(head.value, filePages, path)
        if (!meta.ok || size.value > wholeBytes) return end(meta.ok ? ok() : meta)
        const check = createLmdbCheck({ meta: meta.value, filePages, trees, checksum: world.checksum })
        return readAll(file, check, end)
      })
    })
  })
}

/** Picks the newest meta page as LMDB does. Failures: engine-damaged, data-newer. */
function newestMeta(head: Uint8Array, filePages: number, path: string): Result<Meta> {
  if (filePages < 2) return damaged(path, { page: 0, expected: 'two meta pages, but the file is too short' })
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength)
  const metas: Meta[] = []
  for (const page of [0, 1]) {
    const meta = metaAt(view, page * PAGE_BYTES)
    if (typeof meta === 'string') return damaged(path, { page, expected: meta })
    if ('newer' in meta) {
      const supported = `this version knows up to ${FORMAT}`
      return err(failure('data-newer', `${path} has LMDB's format ${meta.newer}; ${supported}`, { file: path }))
    }
    metas.push(meta)
  }
  const [even, odd] = metas as [Meta, Meta]
  const newest = odd.transaction > even.transaction ? odd : even
  const page = newest === odd ? 1 : 0
  // A new or freshly compacted LMDB file has written only one of its two meta pages so far.
  const isOther = newest === odd ? isUnwritten(even) : isUnwritten(odd)
  if ((!isOther && Math.abs(even.transaction - odd.transaction) !== 1) || newest.transaction % 2 !== page)
    return damaged(path, { page, expected: 'consecutive transaction ids in the two meta pages' })
  const { lastPage } = newest
  if (lastPage < 1 || lastPage >= filePages + MAX_UNWRITTEN_PAGES)
    return damaged(path, { page, expected: `a last page number within the file, not ${lastPage}` })
  return ok(newest)
}

function isUnwritten({ transaction, main }: Meta): boolean {
  return transaction === 0 && main.root === undefined
}

function readAll(file: DiskFile, check: LmdbCheck, done: (result: Result<void>) => void): void {
  let inFlight = 0
  let failed: Failure | undefined
  const mayRead = (): boolean => inFlight < MAX_CONCURRENT_READS && failed === undefined
  const pump = (): void => {
    while (mayRead()) {
      const reading = check.next()
      if (reading === undefined) break
      inFlight++
      file.read(reading.page * PAGE_BYTES, reading.pages * PAGE_BYTES, (read) => {
        inFlight--
        if (read.ok) reading.take(read.value)
        else failed = read.error
        pump()
      })
    }
    if (inFlight > 0) return
    if (failed !== undefined) done(err(failed))
    else done(check.problem === undefined ? ok() : damaged(file.path, check.problem))
  }
  pump()
}

function damaged(path: string, { page, expected }: Problem): Result<never> {
  return err(
    failure('engine-damaged', `${path} is damaged: page ${page} should have ${expected}`, { file: path, page }),
  )
}
