/**
 * Decides who may use a wide space. The users are those of `default`, and the catalogue says what each may do, as in an
 * available space. Only they also see where parts begin, because a cut may be a key of somebody.
 */
import type { Failure, GroupId } from '../../../platform/base/index.ts'
import { EMPTY, failure } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { refusalOfValues, spaceNameOf } from '../../../replication/replica/index.ts'
import type { Credentials, Users } from '../../member/index.ts'
import type { SpaceRecord, SpaceView } from '../../../protocol/wire/index.ts'
import type { RefusalOfValues } from '../value-users.ts'
import { createValueUsers } from '../value-users.ts'

/** What the services of a part need to know besides its copy. */
export type WidePart = { readonly space: string; readonly refusalOf: RefusalOfValues }

type Home = Pick<Replica, 'spaces' | 'auth' | 'rightsIn'>

/** Returns what the services of the part need, or undefined if the space is not a part. */
export function widePartOf(home: Home, record: SpaceRecord | undefined): WidePart | undefined {
  if (record?.part === undefined) return undefined
  const name = spaceNameOf(record)
  return { space: name, refusalOf: refusalIn(home, name, record.part.first) }
}

/** `first` is the number of the space's first part, under which the catalogue keeps the rights. */
function refusalIn(home: Home, name: string, first: GroupId): RefusalOfValues {
  return (caller, access) => {
    const refusal = refusalOfValues(home.auth, caller, { name, rights: home.rightsIn(first) }, access)
    if (refusal?.code !== 'permission-denied' || home.spaces().some(({ part }) => part?.first === first)) return refusal
    // All rights end with the space. A client that is told so looks for a space that was made anew under this name.
    return failure('space-unknown', `the space ${name} was deleted`)
  }
}

export interface WideReaders {
  /** Says why the caller may not know the parts of this wide space, or returns undefined if that is allowed. */
  refusal(parts: readonly SpaceRecord[], by: Credentials): Failure | undefined
  /** Returns the same views, without the keys of wide spaces that the caller may not use. */
  withoutSecrets(views: readonly SpaceView[], by: Credentials): readonly SpaceView[]
}

export function createWideReaders(
  home: Pick<Replica, 'spaces' | 'auth' | 'rightsIn' | 'status'>,
  users: Pick<Users, 'callerOf' | 'refusalOfLogin'>,
): WideReaders {
  const isCutOff = (): boolean => home.status().leader === undefined
  const refusal: WideReaders['refusal'] = ([first], by) => {
    const part = widePartOf(home, first)
    return part && createValueUsers({ users, refusalOf: part.refusalOf, isCutOff }).refusal('any', by)
  }
  return {
    refusal,
    withoutSecrets(views, by) {
      const names = new Set(views.map(({ partOf }) => partOf).filter((name) => name !== ''))
      const secret = new Set(
        Array.from(names).filter((name) => {
          const parts = home.spaces().filter((one) => one.part !== undefined && spaceNameOf(one) === name)
          return refusal(parts, by) !== undefined
        }),
      )
      return views.map((view) => (secret.has(view.partOf) ? { ...view, partStart: EMPTY, partEnd: EMPTY } : view))
    },
  }
}
