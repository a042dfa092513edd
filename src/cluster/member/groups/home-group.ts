/** The Raft group that every cluster has. It holds the membership, the catalogue of spaces, and the space `default`. */
import { groupId, spaceId, type GroupId, type SpaceId } from '../../../platform/base/index.ts'

export const HOME_GROUP: GroupId = groupId(1)
export const HOME_SPACE: SpaceId = spaceId(1)
