/**
 * server: one member. Hosts replicas, keeps its identity, its disk and its links, and routes a request to the replica
 * that can answer.
 * Begin with `member.ts`, which is what a server has once, and `requests.ts`, which is what the APIs can ask.
 *
 * Promises: (1) nothing is answered before the server's identity, log and engine are recovered and agree; (2) a peer's
 * instance id is durable here before its first message counts; (3) every limit is in limits.ts; (4) a graceful stop
 * hands leadership over and leaves everything durable; (5) who the members are is what the cluster has agreed on; a
 * server that it has removed says so, notes it on its disk and never takes part again.
 * Never: knows a client protocol; listens (the port does); ends its process.
 * Source: ARCHITECTURE.md, "What belongs to the member, and what to a group?".
 */
export { LIMITS } from './limits.ts'
export { advertisedBy, clientTlsOf, peerTlsOf } from './options.ts'
export type { Caller, Credentials, Looked, Users } from './users/users.ts'
export { isRootToken, rootToken, issueToken } from './users/tokens.ts'
// The replica room decides what a user may do, and how it is refused.
export { refusalOfRoot, unknownRole, unknownUser } from '../replica/index.ts'
export type { MemberAsk, Requests, Watching, WriteKind } from './requests.ts'
export type { Answer, Backup } from '../replica/index.ts'
export type { BackupSummary } from './storage/restore.ts'
export { readBackup, restoreServer } from './storage/restore.ts'
export { type AskToJoin, type OpenedMember, openMember } from './opening.ts'
export { clusterIdOf, lifeIdOf, readIdentity, type Beginning, type Identity } from './members/identity.ts'
export { afterLostDisk, type Directory } from './members/membership.ts'
export type { AccessRules, JwtOptions, RunningServer, ServerEvent, ServerOptions, ServerStatus } from './types.ts'
export type { BootstrapMember } from './members/identity.ts'
export type { MemberState, MemberContext } from './member.ts'
export type { Groups, GroupEnvironment } from './groups/groups.ts'
export { quotaOf } from './storage/quota.ts'
export type { ServerTransport } from './groups/transport.ts'
export type { HeldCopies, HeldCopy } from './storage/held-copies.ts'
export { HOME_GROUP } from './groups/home-group.ts'
export { countStored } from './storage/stored-bytes.ts'
export { replicaOptions } from './groups/replica-options.ts'
export type { Past } from './past/past.ts'
export { historyOf, remembered } from './past/answer.ts'
export type { Remembered } from './past/remembered.ts'
export type { KeptDays } from './past/days.ts'
export type { KeptJobs } from './past/jobs.ts'
export { tellOfOlderLeader } from './past/older-leader.ts'
export type { MemberListener } from './listener.ts'
export type { Levels } from './members/levels.ts'
export { createApi, type SpaceApi, createSpaceApi } from './api.ts'
export { type CopyAddresses, createCopyAddresses } from './groups/copy-addresses.ts'
export { type Leaderless, createLeaderless } from './groups/leaderless.ts'
export type { ServedSpace } from './space-copy.ts'
export { createSessionCheck } from './requests/session-check.ts'
export { isNewCluster } from './members/founding.ts'
