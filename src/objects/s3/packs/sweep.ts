/**
 * The sweep's state machine, without I/O or clock: mark and sweep over packs, because one wrong reference count would
 * destroy thousands of objects. It seals all packs, sums their live bytes in a scan of the pointers, frees the empty
 * ones, and moves the survivors out of sparse or damaged ones, which the next sweep frees.
 *
 * Invariants: (1) a pack is freed only if a complete scan that began after its sealing found no pointer to it. A sealed
 * pack gets no new pointer, and a pointer never moves to another key, so the scan needs no snapshot and no leadership.
 * (2) It is freed through `g/`, so that the grace period and backup pins apply.
 */
import { fromLatin1, invariant, latin1 } from '../../../platform/base/index.ts'
import type { KeyValue, RangeRequest, RequestOp } from '../../../protocol/etcd/index.ts'
import type { StoredBlob } from '../../metadata/index.ts'
import {
  decodePointer,
  deleteOp,
  exists,
  ifOp,
  isFirstVersion,
  latin1PrefixEnd,
  LOST_BLOBS,
  PACK_RECORD,
  packKey,
  PACKS,
  putOp,
  range,
} from '../../metadata/index.ts'
import { freeBlobsOps } from '../write-unversioned.ts'
import { cursorAfter, pageAt, SCAN_START } from './content-scan.ts'
import type { PointerEntry } from './read-packed.ts'
import { fillPack, type Content } from './write-pack.ts'

/** Each is a nested transaction, which may use only what its parent has left of 128 operations. */
const PACKS_PER_TXN = 100
/** Bounds the disk space that survivors take twice, until their old packs are collected. */
const MAX_REWRITTEN_PACKS = 512
/** A pack is rewritten once less than this fraction of it is alive. */
const SPARSE_FRACTION = 1 / 2
const SPARSE_FRACTION_ON_FULL_DISKS = 7 / 8
/** Of the room for rewrites. The rest is for checksums, and for the WAL's growth. */
const USABLE_FRACTION = 3 / 4

/** Bounds a checkpoint to about 500 KB. A resumed sweep leaves the fuller packs to the next one. */
const MAX_CHECKPOINT_PACKS = 10_000

/** Where a scan resumes. It stays true however old it is: a sealed pack only loses pointers. */
export type SweepCheckpoint = {
  readonly scan: 'marking' | 'finding'
  readonly cursor: string
  /** Packs that were sealed before the marking began, with the live bytes that it has found. */
  readonly packs: readonly (readonly [id: string, liveBytes: number])[]
  readonly counts: Omit<SweepOutcome, 'packs'>
}

/** How many bytes rewrites may take, and whether uploads are refused. */
export type RewriteRoom = { readonly bytes: number; readonly isFull: boolean }

export type SweepOptions = {
  readonly packBytes: number
  readonly pageRecords: number
  readonly nowMs: number
  /** A pack of this age is rewritten if it has any dead bytes, so that deleted content does not stay for ever. */
  readonly maxAgeMs: number
  /** Whether any blob has a loss marker. */
  readonly hasLosses?: boolean
  /** Default: unlimited. */
  readonly room?: RewriteRoom
  readonly resumeFrom?: SweepCheckpoint | undefined
}

export type SweepOutcome = {
  readonly packs: number
  readonly pointers: number
  readonly freedPacks: number
  readonly movedObjects: number
}

export type SweepAction =
  | { readonly type: 'read'; readonly page: RangeRequest }
  | { readonly type: 'commit'; readonly operations: readonly RequestOp[] }
  /** Read the content of those entries that their heads confirm as pointers. */
  | { readonly type: 'load'; readonly entries: readonly PointerEntry[] }
  | { readonly type: 'pack'; readonly contents: readonly Content[] }
  | { readonly type: 'done'; readonly outcome: SweepOutcome }

export type SweepResult =
  | { readonly type: 'read'; readonly page: readonly KeyValue[] }
  | { readonly type: 'commit' }
  | { readonly type: 'load'; readonly contents: readonly Content[] }
  | { readonly type: 'pack' }

export interface Sweep {
  /** What to do now. Every action is idempotent, and one that fails is returned again. */
  next(): SweepAction
  /** Takes the result of that action. */
  step(result: SweepResult): void
  /** Ends the sweep if it is rewriting packs. The survivors that have not moved stay in their old packs. */
  abandonRewriting(): void
  /** Whether it has left packs that are due for rewriting to the next sweep. */
  hasPostponedPacks(): boolean
  /** Undefined unless it is scanning the pointers. */
  checkpoint(): SweepCheckpoint | undefined
}

type SealedPack = { readonly blob: StoredBlob; readonly createdMs: number; liveBytes: number }

/** A cursor is undefined once its scan is complete. */
type Phase =
  | { readonly type: 'listing'; readonly cursor: string }
  | { readonly type: 'sealing'; readonly page: readonly KeyValue[] }
  | { readonly type: 'checking'; readonly cursor: string }
  | { readonly type: 'marking'; readonly cursor: string }
  | { readonly type: 'freeing'; readonly empty: readonly StoredBlob[] }
  | { readonly type: 'finding'; readonly cursor: string }
  | { readonly type: 'loading'; readonly entries: readonly PointerEntry[]; readonly cursor: string | undefined }
  | { readonly type: 'packing'; readonly contents: readonly Content[]; readonly cursor: string | undefined }
  | { readonly type: 'done' }

type State = SweepOptions & {
  readonly packs: Map<string, SealedPack>
  /** The ids of the packs with a loss marker. Repair copies only whole chunks, so their intact blocks are at risk. */
  readonly damaged: Set<string>
  /** The ids of the packs to rewrite. */
  readonly rewritten: Set<string>
  hasPostponedPacks: boolean
  /** Survivors that wait for their new pack. */
  readonly loaded: Content[]
  loadedBytes: number
  readonly counts: { pointers: number; freedPacks: number; movedObjects: number }
}

export function createSweep(options: SweepOptions): Sweep {
  const counts = { pointers: 0, freedPacks: 0, movedObjects: 0, ...options.resumeFrom?.counts }
  const state: State = {
    ...options,
    packs: new Map(),
    damaged: new Set(),
    rewritten: new Set(),
    hasPostponedPacks: false,
    loaded: [],
    loadedBytes: 0,
    counts,
  }
  let phase: Phase = { type: 'listing', cursor: PACKS }
  return {
    next: () => actionOf(state, phase),
    step(result) {
      phase = advance(state, phase, result)
    },
    abandonRewriting() {
      if (phase.type === 'loading' || phase.type === 'packing') phase = { type: 'done' }
    },
    hasPostponedPacks: () => state.hasPostponedPacks,
    checkpoint: () => checkpointOf(state, phase),
  }
}

function checkpointOf({ packs, loaded, counts }: State, phase: Phase): SweepCheckpoint | undefined {
  if (phase.type !== 'marking' && phase.type !== 'finding') return undefined
  const sparsest = Array.from(packs.values())
    .toSorted((a, b) => liveFraction(a) - liveFraction(b))
    .slice(0, MAX_CHECKPOINT_PACKS)
  return {
    scan: phase.type,
    // Survivors that wait for their new pack must be found again.
    cursor: loaded[0]?.key ?? phase.cursor,
    packs: sparsest.map(({ blob, liveBytes }) => [blob.id, liveBytes]),
    counts: { ...counts },
  }
}

function beginMarking(state: State): Phase {
  const { resumeFrom, packs } = state
  if (resumeFrom === undefined) return { type: 'marking', cursor: SCAN_START }
  const marked = new Map(resumeFrom.packs)
  for (const [id, pack] of packs) {
    const liveBytes = marked.get(id)
    // The scan has not counted the pointers to this pack that lie before its cursor.
    if (liveBytes === undefined) packs.delete(id)
    else pack.liveBytes = liveBytes
  }
  return resumeFrom.scan === 'marking' ? { type: 'marking', cursor: resumeFrom.cursor } : afterAllMarked(state)
}

export const lossesFrom = (cursor: string, pageRecords: number): RangeRequest =>
  range(fromLatin1(cursor), fromLatin1(latin1PrefixEnd(LOST_BLOBS)), pageRecords)

const isOpen = ({ version }: KeyValue): boolean => version === 1
const packsPerPage = ({ pageRecords }: State): number => Math.min(pageRecords, PACKS_PER_TXN)

const sealOp = ({ key, value }: KeyValue): RequestOp => ifOp(isFirstVersion(key), [putOp(key, value)])
const freeOp = (pack: StoredBlob): RequestOp =>
  ifOp(exists(packKey(pack)), [deleteOp(packKey(pack)), ...freeBlobsOps([pack])])

function actionOf(state: State, phase: Phase): SweepAction {
  switch (phase.type) {
    case 'listing': {
      const end = fromLatin1(latin1PrefixEnd(PACKS))
      return { type: 'read', page: range(fromLatin1(phase.cursor), end, packsPerPage(state)) }
    }
    case 'sealing':
      return { type: 'commit', operations: phase.page.filter(isOpen).map(sealOp) }
    case 'checking':
      return { type: 'read', page: lossesFrom(phase.cursor, state.pageRecords) }
    case 'marking':
    case 'finding':
      return { type: 'read', page: pageAt(phase.cursor, state.pageRecords) }
    case 'freeing':
      return { type: 'commit', operations: phase.empty.slice(0, PACKS_PER_TXN).map(freeOp) }
    case 'loading':
      return { type: 'load', entries: phase.entries }
    case 'packing':
      return { type: 'pack', contents: phase.contents }
    case 'done':
      return { type: 'done', outcome: { packs: state.packs.size, ...state.counts } }
    default:
      return phase satisfies never
  }
}

function advance(state: State, phase: Phase, result: SweepResult): Phase {
  const detail = `${result.type} while ${phase.type}`
  invariant(phase.type !== 'done', 'sweep-result-expected', detail)
  switch (phase.type) {
    case 'listing':
      invariant(result.type === 'read', 'sweep-result-expected', detail)
      return result.page.some(isOpen) ? { type: 'sealing', page: result.page } : afterSealed(state, result.page)
    case 'sealing':
      invariant(result.type === 'commit', 'sweep-result-expected', detail)
      return afterSealed(state, phase.page)
    case 'checking':
      invariant(result.type === 'read', 'sweep-result-expected', detail)
      return afterChecked(state, result.page)
    case 'marking':
      invariant(result.type === 'read', 'sweep-result-expected', detail)
      return afterMarked(state, phase.cursor, result.page)
    case 'freeing':
      invariant(result.type === 'commit', 'sweep-result-expected', detail)
      state.counts.freedPacks += Math.min(phase.empty.length, PACKS_PER_TXN)
      return freeOrRewrite(state, phase.empty.slice(PACKS_PER_TXN))
    case 'finding':
      invariant(result.type === 'read', 'sweep-result-expected', detail)
      return afterFound(state, phase.cursor, result.page)
    case 'loading':
      invariant(result.type === 'load', 'sweep-result-expected', detail)
      state.loaded.push(...result.contents)
      state.loadedBytes += bytesOf(result.contents)
      return packOrFind(state, phase.cursor)
    case 'packing':
      invariant(result.type === 'pack', 'sweep-result-expected', detail)
      state.loaded.splice(0, phase.contents.length)
      state.loadedBytes -= bytesOf(phase.contents)
      state.counts.movedObjects += phase.contents.length
      return packOrFind(state, phase.cursor)
    default:
      return phase satisfies never
  }
}

const bytesOf = (contents: readonly Content[]): number => contents.reduce((sum, { bytes }) => sum + bytes.length, 0)

function afterSealed(state: State, page: readonly KeyValue[]): Phase {
  for (const { key, value } of page) {
    const record = PACK_RECORD.decode(value)
    const blob = record.ok ? record.value.blobs[0] : undefined
    // A record that this version cannot read keeps its pack.
    if (!record.ok || blob === undefined || latin1(key) !== PACKS + blob.id) continue
    state.packs.set(blob.id, { blob, createdMs: record.value.createdMs, liveBytes: 0 })
  }
  const last = page.at(-1)
  if (last !== undefined && page.length >= packsPerPage(state))
    return { type: 'listing', cursor: `${latin1(last.key)}\0` }
  if (state.packs.size === 0) return { type: 'done' }
  return state.hasLosses === true ? { type: 'checking', cursor: LOST_BLOBS } : beginMarking(state)
}

function afterChecked(state: State, page: readonly KeyValue[]): Phase {
  const keys = page.map(({ key }) => latin1(key))
  for (const key of keys) {
    const id = key.slice(key.lastIndexOf('/') + 1)
    if (state.packs.has(id)) state.damaged.add(id)
  }
  const isComplete = page.length < state.pageRecords
  return isComplete ? beginMarking(state) : { type: 'checking', cursor: `${keys.at(-1)}\0` }
}

/** An object that only looks like a pointer is marked too, which at worst keeps a pack. */
function afterMarked(state: State, cursor: string, page: readonly KeyValue[]): Phase {
  for (const { value } of page) {
    const pointer = decodePointer(value)
    const pack = pointer && state.packs.get(pointer.pack.id)
    if (pointer === undefined || pack === undefined) continue
    pack.liveBytes += pointer.length
    state.counts.pointers++
  }
  const next = cursorAfter(cursor, page, state.pageRecords)
  if (next !== undefined) return { type: 'marking', cursor: next }
  return afterAllMarked(state)
}

function afterAllMarked(state: State): Phase {
  const packs = Array.from(state.packs.values())
  // Damaged packs are outside the bound: those that cannot be read at all would fill it in every sweep.
  const damaged = packs.filter(({ blob, liveBytes }) => liveBytes > 0 && state.damaged.has(blob.id))
  const intact = packs.filter(({ blob }) => !state.damaged.has(blob.id))
  const due = packsToRewrite(state, intact)
  const fitting = packsThatFit(due, (state.room?.bytes ?? Infinity) * USABLE_FRACTION)
  state.hasPostponedPacks = due.length === MAX_REWRITTEN_PACKS || fitting.length < due.length
  for (const { blob } of [...damaged, ...fitting]) state.rewritten.add(blob.id)
  const empty = packs.filter(({ liveBytes }) => liveBytes === 0).map(({ blob }) => blob)
  return freeOrRewrite(state, empty)
}

const liveFraction = ({ blob, liveBytes }: SealedPack): number => liveBytes / blob.sizeBytes

function packsToRewrite({ nowMs, maxAgeMs, room }: State, packs: readonly SealedPack[]): readonly SealedPack[] {
  const sparseFraction = room?.isFull === true ? SPARSE_FRACTION_ON_FULL_DISKS : SPARSE_FRACTION
  // A pack that a wrong clock has dated far ahead counts as old.
  const isOld = ({ createdMs }: SealedPack): boolean => Math.abs(nowMs - createdMs) >= maxAgeMs
  return packs
    .filter((pack) => pack.liveBytes > 0 && liveFraction(pack) < (isOld(pack) ? 1 : sparseFraction))
    .toSorted((a, b) => Number(isOld(b)) - Number(isOld(a)) || liveFraction(a) - liveFraction(b))
    .slice(0, MAX_REWRITTEN_PACKS)
}

/** Survivors move in key order, so a rewrite that ran out of room could leave one in every pack, and free nothing. */
function packsThatFit(packs: readonly SealedPack[], roomBytes: number): readonly SealedPack[] {
  const fitting: SealedPack[] = []
  let leftBytes = roomBytes
  for (const pack of packs.toSorted((a, b) => liveFraction(a) - liveFraction(b))) {
    if (pack.liveBytes > leftBytes) continue
    leftBytes -= pack.liveBytes
    fitting.push(pack)
  }
  return fitting
}

function freeOrRewrite(state: State, empty: readonly StoredBlob[]): Phase {
  if (empty.length > 0) return { type: 'freeing', empty }
  const cursor = state.resumeFrom?.scan === 'finding' ? state.resumeFrom.cursor : SCAN_START
  return state.rewritten.size === 0 ? { type: 'done' } : { type: 'finding', cursor }
}

function afterFound(state: State, cursor: string, page: readonly KeyValue[]): Phase {
  const entries = page.flatMap(({ key, modRevision, value }): PointerEntry[] => {
    const pointer = decodePointer(value)
    const isSurvivor = pointer !== undefined && state.rewritten.has(pointer.pack.id)
    return isSurvivor ? [{ key: latin1(key), revision: modRevision, pointer }] : []
  })
  const next = cursorAfter(cursor, page, state.pageRecords)
  return entries.length > 0 ? { type: 'loading', entries, cursor: next } : packOrFind(state, next)
}

function packOrFind(state: State, cursor: string | undefined): Phase {
  const isDue = state.loadedBytes >= state.packBytes || (cursor === undefined && state.loaded.length > 0)
  if (isDue) return { type: 'packing', contents: fillPack(state.loaded, state.packBytes), cursor }
  return cursor === undefined ? { type: 'done' } : { type: 'finding', cursor }
}
