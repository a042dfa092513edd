/** The retention policy as tables: which snapshots expire, and which no other can replace. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { snapshotName, type ListedSnapshot, type Manifest } from './manifest.ts'
import { expired, irreplaceable, mayDelete, plausibleCutoff, type FindDamage } from './retention.ts'

const DAY_MS = 86_400_000
const NOW_MS = 1_000 * DAY_MS
const UNREADABLE = new SkeinError(failure('invalid-request', 'the manifest is damaged'))

const daysAgo = (days: number): number => NOW_MS - days * DAY_MS

/** `20` is that many days old, `20?` is unreadable too, and `20+5` was dated by a clock that was five days ahead. */
function datedOf(text: string): readonly ListedSnapshot[] {
  return text.split(' ').map((word) => {
    const [age = 0, ahead] = word.replace('?', '').split('+').map(Number)
    const name = snapshotName(daysAgo(age))
    const manifest = { beganMs: daysAgo(age), clockAheadMs: ahead && ahead * DAY_MS } as Manifest
    return word.endsWith('?') ? { name, problem: UNREADABLE } : { name, manifest }
  })
}

test('only a prefix of the snapshots expires, and only if it is old by every clock', () => {
  const cases = {
    '30 20 10': 2,
    '30 20': 2,
    '15 14 13': 1,
    '15? 14? 13?': 1,
    // Created after a recent one.
    '30 10 20 5': 1,
    '10 30': 0,
    // Dated in the future, and so as old as its successor. Within a day, that is only skew.
    '30 -400 20 5': 3,
    '30 -400 5': 1,
    '30 -0.5 20': 1,
    // This machine's clock has jumped ahead since the earlier ones.
    '120 114 110 0+100': 1,
    '120? 110? 0+100': 1,
    '120 110 0+100 0?': 1,
    '20+100 14+100 0+100': 1,
    // It has jumped back, which expires nothing early.
    '20 10 0+-100': 1,
    '20? 10? 0+-100': 1,
  }
  for (const [ages, count] of Object.entries(cases)) {
    const snapshots = datedOf(ages)
    assert.deepEqual(expired(snapshots, daysAgo(14), NOW_MS), snapshots.slice(0, count), ages)
  }
})

test('if even the newest snapshot expired over a month ago, the retention counts from that one', () => {
  const cases = { '60 1': 14, '44 60': 14, '45 60': 59, '60 1?': 74, '60?': 14 }
  for (const [ages, days] of Object.entries(cases))
    assert.equal(plausibleCutoff(datedOf(ages), daysAgo(14), NOW_MS), daysAgo(days), ages)
})

const DAMAGE: Readonly<Record<string, string>> = {
  a: 'space a',
  b: 'space b',
  c: 'chunk c',
  d: 'chunk d',
  l: 'listing',
}

/** Each word is a snapshot with objects (`O`), without them (`S`) or unreadable (`?`), and then its damage. */
const damagedOf = (text: string): readonly ListedSnapshot[] =>
  text.split(' ').map((word, at) => {
    const manifest = {
      owner: word,
      spaces: [{ name: 'a' }, { name: 'b' }],
      files: word.startsWith('O') ? {} : undefined,
    }
    return word === '?'
      ? { name: `${at}`, problem: UNREADABLE }
      : { name: `${at}`, manifest: manifest as unknown as Manifest }
  })

const findDamage: FindDamage = async ({ owner }) => new Set(owner.split('').flatMap((letter) => DAMAGE[letter] ?? []))

test('a snapshot stays unless a newer one restores all that it does', async () => {
  /** Those that a prune keeps, and those that `--at` refuses to delete. */
  const cases: Readonly<Record<string, readonly [string, string]>> = {
    'O O O': ['2', '2'],
    'O S': ['01', '01'],
    'S O': ['1', '1'],
    'S S': ['1', '1'],
    'O O Oc': ['12', '1'],
    'Oc Oc': ['1', ''],
    'Ocd Oc': ['1', ''],
    'Oc Ocd': ['01', ''],
    'Oc Oc Od': ['12', ''],
    'Ol Ol': ['01', ''],
    'Ol Oc': ['01', '1'],
    'Ol Oa S': ['012', '012'],
    'Oa Ob': ['01', '01'],
    'Oab Oa': ['1', '1'],
    'S Oc': ['01', '01'],
    'O Sa': ['01', '0'],
    'S Sa': ['01', '0'],
    Oc: ['0', '0'],
    '? Oc': ['1', '1'],
    '? S': ['1', '1'],
    'O ?': ['01', '0'],
  }
  for (const [text, expected] of Object.entries(cases)) {
    const snapshots = damagedOf(text)
    const kept = [...(await irreplaceable(snapshots, findDamage))].sort().join('')
    let refused = ''
    for (const one of snapshots) if (!(await mayDelete(snapshots, one, findDamage))) refused += one.name
    assert.deepEqual([kept, refused], expected, text)
  }
  const ofOtherData = await irreplaceable(damagedOf('O O'), findDamage, () => false)
  assert.equal(ofOtherData.size, 2)
})

test('snapshots before an intact one are not read', async () => {
  const read: string[] = []
  await irreplaceable(damagedOf('Oa Ob O Oc'), async (manifest) => (read.push(manifest.owner), findDamage(manifest)))
  assert.deepEqual(read, ['Oc', 'O'])
})
