/**
 * An fsck for LMDB: verifies every page reachable from the newest meta page before the library maps the file. LMDB has
 * no checksums, so one corrupt byte can cause a segfault on every start, or overwrite data.
 *
 * Checked: the meta pages; that each page is used once (by a tree, an overflow value or the free list); page headers
 * and nodes; key order and bounds; each tree's recorded counts; and each pair's checksum.
 *
 * The check does no I/O: `next` names pages and the caller supplies them. It stops at the first problem. Branch pages
 * are read from the root down, then leaves and overflow pages in file order, in batches.
 * Source: LMDB `mdb.c`, the assumptions of `mdb_page_get` and `mdb_node_search`.
 */
import { PAGE_BYTES } from './lmdb-pages.ts'
import {
  beginCheck,
  type Check,
  type OverflowValue,
  type LmdbCheckOptions,
  type Pages,
  type Problem,
  checkBranch,
  checkOverflow,
  checkLeaf,
  type Visit,
  type Walk,
  reportProblem,
} from './lmdb-check-pages.ts'

/** A run of LMDB pages that the caller must read for the check, and the function that receives them. */
export type PageRead = {
  readonly page: number
  readonly pages: number
  /** Receives the bytes of the requested pages, or fewer if the file ends early. */
  take(bytes: Uint8Array): void
}

export interface LmdbCheck {
  /** Returns the next pages to read, or undefined when finished or blocked on outstanding reads. */
  next(): PageRead | undefined
  /** The first corruption found in the LMDB file. */
  readonly problem: Problem | undefined
}

/** Maximum number of adjacent pages per read. A larger overflow value is still read whole. */
const RUN_PAGES = 256

/** Progress of the check: pages still to request, and reads in flight. */
type Plan = {
  readonly check: Check
  isVisiting: boolean
  inFlight: number
  /** Page numbers at which the scans for leaf pages and for overflow pages continue. */
  leavesFrom: number
  largeFrom: number
}

export function createLmdbCheck(options: LmdbCheckOptions): LmdbCheck {
  const check = beginCheck(options)
  const plan: Plan = { check, isVisiting: false, inFlight: 0, leavesFrom: 0, largeFrom: 0 }
  return {
    next() {
      if (check.problem !== undefined || plan.isVisiting) return undefined
      const visit = check.visits.pop()
      if (visit !== undefined) return nextVisit(plan, visit)
      const leaves = nextLeaves(plan)
      // Overflow pages are found through the leaves, so they are read last.
      if (plan.inFlight > 0) return leaves
      const next = nextLarge(plan)
      if (next === undefined) checkTotals(check)
      return next
    },
    get problem() {
      return check.problem
    },
  }
}

/** Builds a read request for a run of pages. `taken` gets their bytes, unless the file is truncated. */
function reading(plan: Plan, page: number, pages: number, taken: (pages: Pages) => void): PageRead {
  const { check } = plan
  plan.inFlight++
  return {
    page,
    pages,
    take(bytes) {
      plan.inFlight--
      if (check.problem !== undefined) return
      if (bytes.length < pages * PAGE_BYTES) return reportProblem(check, page, 'a page, but the file is too short')
      taken({ bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength) })
      return undefined
    },
  }
}

function nextVisit(plan: Plan, visit: Visit): PageRead {
  plan.isVisiting = true
  return reading(plan, visit.page, 1, (pages) => {
    plan.isVisiting = false
    if (visit.depth > 1) checkBranch(plan.check, visit, pages)
    else checkLeaf(plan.check, visit, pages, 0)
  })
}

function nextLeaves(plan: Plan): PageRead | undefined {
  const { check } = plan
  const { filePages, leafAt, walkOf, separators } = check
  while (plan.leavesFrom < filePages && leafAt[plan.leavesFrom] === 0) plan.leavesFrom++
  if (plan.leavesFrom === filePages) return undefined
  const first = plan.leavesFrom
  let end = first
  for (let page = first; page < Math.min(filePages, first + RUN_PAGES); page++) if (leafAt[page] !== 0) end = page + 1
  plan.leavesFrom = end
  return reading(plan, first, end - first, (pages) => {
    for (let page = first; page < end && check.problem === undefined; page++) {
      const leaf = (leafAt[page] as number) - 1
      if (leaf < 0) continue
      const walk = walkOf[leaf] as Walk
      const high = walkOf[leaf + 1] === walk ? separators.get(leaf + 1) : undefined
      checkLeaf(check, { walk, page, low: separators.get(leaf), high }, pages, (page - first) * PAGE_BYTES)
    }
  })
}

function nextLarge(plan: Plan): PageRead | undefined {
  const { check } = plan
  const { filePages, large, largeAt } = check
  while (plan.largeFrom < filePages && largeAt[plan.largeFrom] === 0) plan.largeFrom++
  const first = plan.largeFrom
  if (first === filePages) return undefined
  const together: OverflowValue[] = []
  let end = first
  for (; plan.largeFrom < Math.min(filePages, first + RUN_PAGES); plan.largeFrom++) {
    const largeValue = large[(largeAt[plan.largeFrom] as number) - 1]
    if (largeValue === undefined) continue
    together.push(largeValue)
    end = largeValue.page + largeValue.pages
  }
  return reading(plan, first, end - first, (pages) => {
    for (const largeValue of together)
      if (check.problem === undefined) checkOverflow(check, largeValue, pages, (largeValue.page - first) * PAGE_BYTES)
  })
}

/** Compares each tree's recorded page and entry counts with those found. */
function checkTotals(check: Check): void {
  const { walks, trees } = check
  if (walks.length !== trees.size + 2) reportProblem(check, 0, `${trees.size} trees, and has ${walks.length - 2}`)
  for (const { content, tree, branches, leaves, overflowPages, entries } of walks) {
    const recorded = [tree.branches, tree.leaves, tree.overflowPages, tree.entries].join(', ')
    const found = [branches, leaves, overflowPages, entries].join(', ')
    const expected = `a tree of ${content} with ${recorded} branches, leaves, other pages and pairs, and has ${found}`
    if (recorded !== found) reportProblem(check, tree.root ?? 0, expected)
  }
}
