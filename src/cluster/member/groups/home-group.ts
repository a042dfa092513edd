/** The Raft group that every cluster has. It holds the membership, the catalogue of spaces, and the space `default`. */
import type { GroupId, SpaceId } from '../../../platform/base/index.ts'
import { groupId, spaceId } from '../../../platform/base/index.ts'

export const HOME_GROUP: GroupId = groupId(1)
export const HOME_SPACE: SpaceId = spaceId(1)
