/**
 * The packer's state machine, without I/O or clock: it collects inline content, and says when a pack is full. A watch
 * reports new content. A scan finds what none has reported: after an election, a gap in the watch or an overflow.
 *
 * Nothing here decides safety. Stale content is harmless, because a pointer replaces only its revision (`write-pack.ts`).
 * Less than a pack stays inline, so there are no tiny packs.
 */
import { invariant, latin1 } from '../../../platform/base/index.ts'
import type { KeyValue, RangeRequest } from '../../../protocol/etcd/index.ts'
import { MIN_PACKED_BYTES } from '../../metadata/index.ts'
import { cursorAfter, pageAt, SCAN_START } from './content-scan.ts'
import { fillPack, type Content } from './write-pack.ts'

/** Bounds the content in memory. A scan finds the rest again. */
const MAX_QUEUED_PACKS = 8
/** A pack waits for several commits and dozens of disk writes, so one at a time falls behind concurrent uploads. */
const MAX_CONCURRENT_PACKS = 4

export type PackerLimits = {
  readonly packBytes: number
  /** New objects spill once inline content has grown by this much, until half of that is packed. */
  readonly maxBacklogBytes: number
  readonly pageRecords: number
}

export type PackerAction =
  | { readonly type: 'pack'; readonly packs: readonly (readonly Content[])[] }
  | { readonly type: 'scan'; readonly page: RangeRequest }
  | { readonly type: 'wait' }

export type PackerInput =
  /** A watch event. The value of a deletion is empty. */
  | { readonly type: 'changed'; readonly stored: KeyValue }
  /** The watch has started, or may have missed events. `resumeAt` is where an earlier leader's scan stopped. */
  | { readonly type: 'gap'; readonly resumeAt?: string | undefined }
  | { readonly type: 'scanned'; readonly page: readonly KeyValue[] }
  | { readonly type: 'packed'; readonly contents: readonly Content[] }

export interface Packer {
  /** What to do now. An action that fails needs no input: it is returned again. */
  next(): PackerAction
  step(input: PackerInput): void
  hasWork(): boolean
  isBehind(): boolean
}

/** `mustRepeat`: content that the scan has passed may be unreported. */
type Scan =
  | { readonly type: 'idle' }
  | { readonly type: 'running'; readonly cursor: string; readonly mustRepeat: boolean }

const NEW_SCAN: Scan = { type: 'running', cursor: SCAN_START, mustRepeat: false }

/** `wasBehind` carries a backlog over from the previous leader, or each election would admit another. */
export function createPacker({ packBytes, maxBacklogBytes, pageRecords }: PackerLimits, wasBehind: boolean): Packer {
  invariant(maxBacklogBytes >= 2 * packBytes, 'backlog-ends-above-a-pack', `${maxBacklogBytes}, ${packBytes}`)
  /** Oldest first, so that objects of one age share a pack, and tend to expire together. */
  const queue = new Map<string, Content>()
  let queuedBytes = 0
  /** The growth of inline content. What was there before the packer started fits the quota, and does not count. */
  let backlogBytes = wasBehind ? maxBacklogBytes : 0
  let isBehind = wasBehind
  let scan: Scan = { type: 'idle' }
  let lastAction: 'pack' | 'scan' = 'scan'

  const remove = (content: Content): void => {
    queue.delete(content.key)
    queuedBytes -= content.bytes.length
    backlogBytes = Math.max(0, backlogBytes - content.bytes.length)
  }

  const rescan = (): void => {
    scan = scan.type === 'idle' ? NEW_SCAN : { ...scan, mustRepeat: true }
  }

  const observe = ({ key: keyBytes, modRevision: revision, value }: KeyValue, source: 'watch' | 'scan'): void => {
    const key = latin1(keyBytes)
    const queued = queue.get(key)
    if (queued !== undefined && queued.revision >= revision) return
    if (queued !== undefined) remove(queued)
    if (value.length < MIN_PACKED_BYTES) return
    if (source === 'watch') backlogBytes += value.length
    if (source === 'watch' && queuedBytes >= MAX_QUEUED_PACKS * packBytes) return rescan()
    // A view would keep its whole response in memory.
    queue.set(key, { key, revision, bytes: new Uint8Array(value) })
    queuedBytes += value.length
  }

  const onScanned = (page: readonly KeyValue[]): void => {
    invariant(scan.type === 'running', 'page-of-running-scan')
    lastAction = 'scan'
    for (const stored of page) observe(stored, 'scan')
    const cursor = cursorAfter(scan.cursor, page, pageRecords)
    if (cursor !== undefined) scan = { ...scan, cursor }
    else if (scan.mustRepeat) scan = NEW_SCAN
    else {
      scan = { type: 'idle' }
      backlogBytes = queuedBytes
    }
  }

  const onPacked = (contents: readonly Content[]): void => {
    lastAction = 'pack'
    for (const content of contents) if (queue.get(content.key) === content) remove(content)
  }

  const fullPacks = (): readonly (readonly Content[])[] => {
    const packs: (readonly Content[])[] = []
    let rest = Array.from(queue.values())
    let restBytes = queuedBytes
    while (restBytes >= packBytes && packs.length < MAX_CONCURRENT_PACKS) {
      const pack = fillPack(rest, packBytes)
      packs.push(pack)
      rest = rest.slice(pack.length)
      for (const { bytes } of pack) restBytes -= bytes.length
    }
    return packs
  }

  const prefersScan = (): boolean => {
    if (queuedBytes >= MAX_CONCURRENT_PACKS * packBytes) return false
    // Steady uploads always have a pack ready, and would starve the scan.
    if (lastAction === 'pack') return true
    // Spilled objects do not fill the queue, so a backlog would drain one pack at a time.
    const staysBehind = isBehind && backlogBytes - queuedBytes > maxBacklogBytes / 2
    return staysBehind || queuedBytes < packBytes
  }

  return {
    next() {
      if (scan.type === 'running' && prefersScan()) return { type: 'scan', page: pageAt(scan.cursor, pageRecords) }
      return queuedBytes >= packBytes ? { type: 'pack', packs: fullPacks() } : { type: 'wait' }
    },
    step(input) {
      switch (input.type) {
        case 'changed':
          observe(input.stored, 'watch')
          break
        case 'gap':
          if (scan.type === 'idle' && input.resumeAt !== undefined)
            scan = { type: 'running', cursor: input.resumeAt, mustRepeat: true }
          rescan()
          break
        case 'scanned':
          onScanned(input.page)
          break
        case 'packed':
          onPacked(input.contents)
          break
        default:
          input satisfies never
      }
      invariant(queuedBytes >= 0 && (queuedBytes === 0) === (queue.size === 0), 'packer-counts-its-queue')
      isBehind = backlogBytes > (isBehind ? maxBacklogBytes / 2 : maxBacklogBytes)
    },
    hasWork: () => queuedBytes >= packBytes || scan.type === 'running',
    isBehind: () => isBehind,
  }
}
