/**
 * The catalogue of spaces in the log and in the state of the home group: commands that change it, and the record of
 * each space. Both are written to every log and snapshot, so these formats never change. A change needs a new version
 * number.
 *
 * The format is little-endian: version u8 (1, 2 for an available space, 3 for the record of one with `leadZone`, 4 for
 * the record of a part, 5 for that of a part which was cut from another one), for a change its kind u8, then the fields
 * in the order of the tables. Texts and lists begin with their length as u32.
 */
import type { GroupId, MemberId, Result } from '../base/index.ts'
import { concatBytes, strictText } from '../base/index.ts'
import type { Reader } from './peer-bytes.ts'
import { fault, finishReader, finishWriter, getBytes, getU8, putU8, startReader, startWriter } from './peer-bytes.ts'
import type { PartBounds, SpacePart } from './part.ts'
import { BOUNDS, withBounds } from './part.ts'
import { isPlaceName, isStoredSpaceName, MAX_LISTED_COPIES, MAX_SPACE_COPIES } from './space-rules.ts'
import type { SpaceRight } from './space-right.ts'
import { RIGHTS } from './space-right.ts'
import type { Codec, Fields } from './table.ts'
import { checked, elsewhere, flag, group, list, member, oneOf, ownBytes, record, text, u32, u8, word } from './table.ts'

/**
 * The state of a copy. It only changes from `joining` to `stays` to `leaving`, and may skip `stays`. So a step that was
 * computed from an old catalogue can never bring back a copy whose data may be gone.
 */
export type CopyPhase = 'joining' | 'stays' | 'leaving'

/**
 * Why a copy was added or is leaving:
 * - `created`: it is one of the first copies of the space.
 * - `number`: the space wants more or fewer copies.
 * - `asked`: a user has moved it.
 * - `away`: its server was away for too long.
 * - `drained`: its server must have no copies, or is no longer a member.
 * - `balance`: one server had many more copies than another.
 * - `apart`: two copies were in one zone or on one machine.
 * - `full`: the copy could not be filled, because the disk there was full.
 *
 * The first copies of a part that was cut from another one by itself tell why: see `CutReason`.
 */
export type CopyReason = 'created' | 'number' | 'asked' | 'away' | 'drained' | 'balance' | 'apart' | 'full' | CutReason
/**
 * `size`: the part was large, and each of the two gets about half. `end`: it was large, and most new keys come at its
 * end. `load`: there were many writes, and each gets about half of them.
 */
export type CutReason = 'size' | 'end' | 'load'

/** One server's copy of a space. */
export type SpaceCopy = {
  /** Drawn at random when the copy is added, and never used again. */
  readonly id: MemberId
  readonly server: MemberId
  readonly state: CopyPhase
  readonly reason: CopyReason
}

export type SpaceRecord = {
  /**
   * The number of this life of the space, which is also the number of its Raft group. A space that is deleted and
   * created again gets another one.
   */
  readonly number: GroupId
  readonly name: string
  /** Left out if the space is strong. */
  readonly kind?: 'available'
  /**
   * Only the parts of wide spaces have this: what a part had when it began, which never changes here. The part's own
   * log says what it has now.
   */
  readonly part?: SpacePart
  /** How many copies there should be. */
  readonly wanted: number
  /** Increases with each change of `wanted` or `copies`. A change names the version from which it was computed. */
  readonly version: number
  readonly copies: readonly SpaceCopy[]
  /**
   * The copies with which the space began, including those that are gone. Each of them begins its log with the same
   * entry, which names all of them, no matter how late its server does so. Every other copy begins empty and gets
   * everything from the others.
   */
  readonly founders: readonly MemberId[]
  /** The zone from which the space is to be led. Left out if any will do. Only strong spaces have one. */
  readonly leadZone?: string
}

export type SpaceChange =
  /** All copies in it are founders. */
  | ({ readonly type: 'create' } & Pick<SpaceRecord, 'name' | 'kind' | 'wanted' | 'copies'>)
  /** Creates a strong space that rejects clients until a backup has been restored into it. */
  | ({ readonly type: 'reserve' } & Pick<SpaceRecord, 'name' | 'wanted' | 'copies'>)
  /**
   * `number` names the life of the space that is meant, and is 0 if there is none. Without it, a deletion that was
   * delayed could delete a new space with the same name.
   */
  | { readonly type: 'delete'; readonly name: string; readonly number: GroupId }
  /** Adds copies and changes the states of others. It has no effect if the space has another version. */
  | ({ readonly type: 'place' } & Pick<SpaceRecord, 'number' | 'version' | 'wanted' | 'copies'>)
  /** All copies leave the server and it gets no new ones, until this is undone. */
  | { readonly type: 'drain'; readonly server: MemberId; readonly isDrained: boolean }
  /** Says what a user of `default` may do in an available space. Undefined takes every right back. */
  | {
      readonly type: 'allow'
      readonly number: GroupId
      readonly user: string
      readonly right: SpaceRight | undefined
    }
  /** Makes a wide space. The bounds of its parts touch each other, and together they have all keys. */
  | { readonly type: 'createWide'; readonly name: string; readonly parts: readonly NewPart[] }
  /**
   * Makes a part that is to get the keys of another one from `at` on. All copies are founders. It has no effect if the
   * other part has another version.
   */
  | ({ readonly type: 'cut'; readonly number: GroupId; readonly at: Uint8Array } & Pick<
      SpaceRecord,
      'version' | 'wanted' | 'copies'
    >)
  /** Says that such a part is open, or else deletes it, because it never will be. */
  | { readonly type: 'settle'; readonly number: GroupId; readonly isOpen: boolean }
  /** Says from which zone a strong space is to be led. An empty zone means that any will do. */
  | { readonly type: 'lead'; readonly number: GroupId; readonly zone: string }
  /** Gives a user of `default` a number, by which records in other spaces can name this user. */
  | { readonly type: 'numberUser'; readonly user: string }

export type NewPart = PartBounds & Pick<SpaceRecord, 'wanted' | 'copies'>

const VERSION = { strong: 1, available: 2, zoned: 3, part: 4, heir: 5 } as const
type Copies = Pick<SpaceRecord, 'wanted' | 'copies'>

const COPIES: Fields<Copies> = {
  wanted: checked(u8, (wanted) => wanted > 0 && wanted <= MAX_SPACE_COPIES, 'a number of copies that no space has'),
  copies: list(
    record<SpaceCopy>({
      id: member,
      server: member,
      state: word<CopyPhase>('state of a copy', ['joining', 'stays', 'leaving']),
      reason: word<CopyReason>('reason of a copy', [
        'created',
        'number',
        'asked',
        'away',
        'drained',
        'balance',
        'apart',
        'full',
        'size',
        'end',
        'load',
      ]),
    }),
    1,
    MAX_LISTED_COPIES,
  ),
}
export const spaceName: Codec<string> = checked(text(), isStoredSpaceName, 'a name that no space has')
const user = text()
/** All releases take bytes that are no text for an empty name, and every server must take the same entries. */
const zone = checked(
  { ...text(), get: (reader) => strictText(getBytes(reader)) ?? '' },
  isPlaceName,
  'a malformed zone',
)

const CHANGE = oneOf<SpaceChange>('kind of change', {
  create: [1, { name: spaceName, kind: elsewhere(), ...COPIES }],
  delete: [2, { name: spaceName, number: group }],
  place: [3, { number: group, version: u32, ...COPIES }],
  drain: [4, { server: member, isDrained: flag }],
  allow: [5, { number: group, user, right: word('right', RIGHTS) }],
  lead: [6, { number: group, zone }],
  createWide: [7, { name: spaceName, parts: list(withBounds<NewPart>({ ...BOUNDS, ...COPIES }), 1) }],
  numberUser: [8, { user }],
  cut: [9, { number: group, version: u32, at: ownBytes, ...COPIES }],
  settle: [10, { number: group, isOpen: flag }],
  reserve: [11, { name: spaceName, ...COPIES }],
})

export function encodeSpaceChange(change: SpaceChange): Uint8Array {
  const writer = startWriter()
  putU8(writer, VERSION[(change.type === 'create' && change.kind) || 'strong'])
  CHANGE.put(writer, change)
  return concatBytes(finishWriter(writer))
}

/** The failure is protocol-error. */
export function decodeSpaceChange(bytes: Uint8Array): Result<SpaceChange> {
  const reader = startReader(bytes)
  const kind = kindOf(reader, getU8(reader))
  const change = CHANGE.get(reader)
  if (kind.kind !== undefined && change.type !== 'create') fault(reader, 'a kind of space that changes')
  return finishReader(reader, 'a change of the catalogue', { ...change, ...kind })
}

type Head = Copies & Pick<SpaceRecord, 'number' | 'name' | 'version' | 'founders'>
const HEAD = record<Head>({ number: group, name: spaceName, version: u32, ...COPIES, founders: list(member) })
const PART = withBounds<Omit<SpacePart, 'cutFrom'>>({ first: group, ...BOUNDS })
const CUT_FROM = record<NonNullable<SpacePart['cutFrom']>>({ giver: group, isOpen: flag })

export function encodeSpaceRecord(space: SpaceRecord): Uint8Array {
  const writer = startWriter()
  const { part, leadZone } = space
  const ofPart = part?.cutFrom === undefined ? 'part' : 'heir'
  putU8(writer, VERSION[part !== undefined ? ofPart : leadZone === undefined ? (space.kind ?? 'strong') : 'zoned'])
  HEAD.put(writer, space)
  if (part !== undefined) PART.put(writer, part)
  if (part !== undefined || leadZone !== undefined) zone.put(writer, leadZone ?? '')
  if (part?.cutFrom !== undefined) CUT_FROM.put(writer, part.cutFrom)
  return concatBytes(finishWriter(writer))
}

/** The failure is protocol-error. */
export function decodeSpaceRecord(bytes: Uint8Array): Result<SpaceRecord> {
  const reader = startReader(bytes)
  const version = getU8(reader)
  const isPart = version === VERSION.part || version === VERSION.heir
  const hasZone = isPart || version === VERSION.zoned
  const kind = hasZone ? {} : kindOf(reader, version)
  const head = HEAD.get(reader)
  const own = isPart && PART.get(reader)
  const leadZone = hasZone ? zone.get(reader) : ''
  const cutFrom = version === VERSION.heir && { cutFrom: CUT_FROM.get(reader) }
  const part = own !== false && { part: { ...own, ...cutFrom } }
  return finishReader(reader, 'the record of a space', {
    ...head,
    ...kind,
    ...part,
    ...(leadZone !== '' && { leadZone }),
  })
}

function kindOf(reader: Reader, version: number): Pick<SpaceRecord, 'kind'> {
  if (version === VERSION.available) return { kind: 'available' }
  if (version !== VERSION.strong) fault(reader, `version ${version} is not ${VERSION.strong} or ${VERSION.available}`)
  return {}
}
