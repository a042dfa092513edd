/** What every budget of a disk must satisfy, whatever its constants are. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { LIMITS } from '../limits.ts'
import {
  availableBytes,
  deleteCostBytes,
  deleteRoomBytes,
  fitOnDisk,
  growthRoomBytes,
  hasRoomToStage,
  historyBudgetBytes,
  reserveBytes,
  wantsDefragmentation,
  wantsReserveFile,
  warningBytes,
  type DiskUsage,
  type WriteClass,
} from './disk-budget.ts'
import { drawUsage, MIB } from './disk-usage.testkit.ts'

const CLASSES = ['ordinary', 'claimed', 'shrinking'] as const
/** A new segment of the WAL. */
const APPEND_BYTES = 2 * MIB

const forAllDisks = async (reaches: string[], check: (usage: DiskUsage, dice: Dice, reach: Reach) => void) =>
  checkCases({ word: 'disk-budget-model', count: 3_000, reaches }, (dice, reach) => check(drawUsage(dice), dice, reach))

const drawCost = (dice: Dice): number => dice.between(1, dice.pick(4_096, 100_000, 1.5 * MIB))
const rankOf = (...write: Parameters<typeof fitOnDisk>): number =>
  ['full', 'tight', 'well'].indexOf(fitOnDisk(...write))

test('an admitted write leaves the reserve, and room to log and delete it', async () =>
  forAllDisks(['only claimed', 'only shrinking'], (usage, dice, reach) => {
    const [costBytes, inFlightBytes] = [drawCost(dice), dice.pick(0, dice.between(0, 8 * MIB))]
    const ranks = CLASSES.map((writeClass) => rankOf(usage, costBytes, inFlightBytes, writeClass))
    assert.deepEqual(
      ranks,
      ranks.toSorted((a, b) => a - b),
      'the writes that make room are rejected last',
    )
    const first = ranks.findIndex((rank) => rank > 0)
    if (first < 0) return
    reach(`only ${CLASSES[first]}`)
    const outsideBytes = usage.freeBytes - usage.dirtyBytes - 2 * inFlightBytes
    const reusableBytes = usage.arePagesPinned ? 0 : usage.reusableBytes / 2
    assert.ok(outsideBytes - costBytes >= APPEND_BYTES, 'the WAL can take it without the reserve file')
    assert.ok(outsideBytes + usage.reservedBytes + reusableBytes - 5 * costBytes >= reserveBytes(usage))
    assert.ok(outsideBytes + usage.reservedBytes >= reserveBytes(usage) / 2, 'even if it finds no free pages')
  }))

test('a write fits no better if it is larger, or the disk is fuller', async () =>
  forAllDisks([], (usage, dice) => {
    const [costBytes, moreBytes] = [drawCost(dice), dice.between(1, 4 * MIB)]
    const writeClass: WriteClass = dice.pick(...CLASSES)
    const rankOn = (change: Partial<DiskUsage>): number => rankOf({ ...usage, ...change }, costBytes, 0, writeClass)
    const worse = [
      rankOf(usage, costBytes + moreBytes, 0, writeClass),
      rankOn({ freeBytes: Math.max(0, usage.freeBytes - moreBytes) }),
      rankOn({ reusableBytes: Math.max(0, usage.reusableBytes - moreBytes) }),
      rankOn({ inUseBytes: usage.inUseBytes + moreBytes }),
      rankOn({ dirtyBytes: usage.dirtyBytes + moreBytes }),
      rankOn({ arePagesPinned: true }),
    ]
    assert.ok(Math.max(...worse) <= rankOn({}), `${worse.join()} against ${rankOn({})}`)
    const applied = rankOn({ dirtyBytes: usage.dirtyBytes + 2 * moreBytes })
    assert.equal(rankOf(usage, costBytes, moreBytes, writeClass), applied, 'a write in flight counts twice')
  }))

test('free pages count for nothing while a snapshot pins them', async () =>
  forAllDisks([], (usage, dice) => {
    const [costBytes, totalBytes] = [drawCost(dice), dice.between(1, 30 * MIB)]
    const roomOn = (disk: DiskUsage) => [
      fitOnDisk(disk, costBytes, 0),
      deleteRoomBytes(disk),
      growthRoomBytes(disk),
      hasRoomToStage(disk, costBytes, totalBytes),
    ]
    const without = { ...usage, arePagesPinned: false, reusableBytes: 0 }
    assert.deepEqual(roomOn({ ...usage, arePagesPinned: true }), roomOn(without))
  }))

test('what the next checkpoint will write counts as written', async () =>
  forAllDisks(['defragments'], (usage, _dice, reach) => {
    const { freeBytes, reservedBytes, reusableBytes, inUseBytes, dirtyBytes } = usage
    const leftBytes = freeBytes + reusableBytes - dirtyBytes
    assert.equal(availableBytes(usage), Math.max(0, leftBytes))
    assert.ok(deleteRoomBytes(usage) <= leftBytes + reservedBytes - 2 * APPEND_BYTES, 'the WAL logs the compaction')
    if (!wantsDefragmentation(usage)) return
    reach('defragments')
    assert.ok(inUseBytes + dirtyBytes < freeBytes, 'the copy fits')
  }))

test('creating or releasing the reserve file never calls for the opposite', async () =>
  forAllDisks(['create', 'release'], (usage, _dice, reach) => {
    const isWanted = wantsReserveFile(usage)
    if (isWanted === usage.reservedBytes > 0) return
    reach(isWanted ? 'create' : 'release')
    const reservedBytes = isWanted ? reserveBytes(usage) : 0
    const changed = { ...usage, reservedBytes, freeBytes: usage.freeBytes + usage.reservedBytes - reservedBytes }
    assert.equal(wantsReserveFile(changed), isWanted)
  }))

test('history is limited before a warning or a rejection, and never on a disk with room', async () =>
  forAllDisks(['warns', 'has room'], (usage, _dice, reach) => {
    const compact = { ...usage, reusableBytes: 0, reservedBytes: 0 }
    if (fitOnDisk(compact, LIMITS.maxRequestBytes, 0) === 'full')
      assert.equal(historyBudgetBytes(compact), reserveBytes(compact) / 2, 'it yields to the largest request')
    const isLimited = Number.isFinite(historyBudgetBytes(usage))
    if (availableBytes(usage) < warningBytes(usage)) {
      reach('warns')
      assert.ok(isLimited)
    } else if (usage.freeBytes - usage.dirtyBytes > 0.4 * usage.sizeBytes) {
      reach('has room')
      assert.ok(!isLimited)
    }
  }))

test('a delete costs at least its tombstone and its entries, and a whole copy under a snapshot', async () =>
  forAllDisks([], (_usage, dice) => {
    const [keyBytes, entryBytes] = [dice.between(1, 500), dice.pick(0, dice.between(1, 5_000))]
    const record = { keyBytes, entryBytes, storedBytes: dice.between(20, dice.pick(2_500, MIB)) }
    const addedBytes = 2 * (2 * keyBytes + entryBytes)
    const sharesPage = keyBytes + record.storedBytes < 2_048
    assert.ok(deleteCostBytes(record, false) > addedBytes + record.storedBytes / (sharesPage ? 1 : 8))
    assert.ok(deleteCostBytes(record, true) > addedBytes + record.storedBytes)
  }))
