/**
 * wire: Skein's own formats: log entries, engine records, peer frames, backups and the skein.v1 gRPC messages. Also
 * etcd's snapshot file format. Start with `command.ts`, a Raft log entry, and `peer-types.ts`, the messages between
 * members.
 *
 * Guarantees: (1) decoders check every length and tag, and return failures as values; (2) every later version can read
 * what was once written; (3) a format that older versions cannot read has a feature level, and is not written until
 * every member supports it. Never: does I/O, or knows what a message means to a server. Source: ARCHITECTURE.md, "How
 * do members of different versions work together?".
 */
export type { AuthChange, AuthRecord, RoleRecord, UserRecord } from './auth-change.ts'
export {
  decodeAuthChange,
  decodeAuthRecord,
  decodeRoleRecord,
  decodeUserRecord,
  encodeAuthChange,
  encodeAuthRecord,
  encodeRoleRecord,
  encodeUserRecord,
} from './auth-change.ts'

export { lengthWord, MAX_RECORD_BYTES, recordLength } from './record-length.ts'
export {
  createChecksumWriter,
  createChecksumReader,
  detectChecksumPreamble,
  CHECKSUM_PREAMBLE,
} from './summed-stream.ts'
export { createdAt, firstPage, isWaiterKey, predecessorOf, waitQueueRange, nextPage, waiterKey } from './line-keys.ts'
export type { DescribeResponse } from './skein-session.ts'
export {
  decodeDescribeResponse,
  DESCRIBE_PATH,
  encodeDescribeResponse,
  generationInSessionId,
  positionInSessionId,
  RESULTS_PER_SESSION,
  sessionIdAfter,
} from './skein-session.ts'
export type {
  EventHistoryQuery,
  DaysOfSpace,
  MetricSeries,
  EventHistoryResponse,
  HistorySection,
  HistoryShard,
  QueueHistory,
  HistorySpace,
} from './history-answer.ts'
export { EVENT_HISTORY_PATH, HISTORY_SECTIONS } from './history-answer.ts'
export type { SplitCause, HistoryEvent, HistoryEventBody, SpaceRanges } from './past-event.ts'
export { decodeHistoryEvent, encodeHistoryEvent, numbersIn, rangesOf } from './past-event.ts'
export type { HistoryMetric } from './past-figures.ts'
export { aggregateMetric, HISTORY_METRIC_NAMES, HISTORY_METRICS, HISTORY_STEPS } from './past-figures.ts'
export type { HistoryChange, HistoryRequest, HistoryResponse } from './history-service.ts'
export {
  decodeHistoryRequest,
  decodeHistoryResponse,
  encodeHistoryRequest,
  encodeHistoryResponse,
  HISTORY_PATH,
} from './history-service.ts'
export {
  AWAIT_JOB_PATH,
  decodeAwaitJobRequest,
  DO_PATH,
  encodeAwaitJobRequest,
  FINISH_UPGRADE_PATH,
} from './skein-store.ts'
export {
  decodeProveKeyRequest,
  decodeProveKeyResponse,
  encodeProveKeyRequest,
  encodeProveKeyResponse,
  KEY_NONCE_BYTES,
  PROVE_KEY_PATH,
} from './key-proof.ts'
export type { ClientSession, Command, CommandKind, CommandUser } from './command.ts'
export type { ClockNote } from './clock-command.ts'
export { decodeClockNote, encodeClockNote } from './clock-command.ts'
export type { LeaseCheckpoint, LeaseCheckpoints, LeaseExpiry } from './lease-command.ts'
export {
  decodeLeaseCheckpoints,
  decodeLeaseExpiry,
  encodeLeaseCheckpoints,
  encodeLeaseExpiry,
} from './lease-command.ts'
export {
  COMMAND_LEVELS,
  decodeCommand,
  encodeCommand,
  isMemberCommand,
  isSpaceCommand,
  isTimedCommand,
  withCommandTime,
} from './command.ts'
export type { MemberChange, MemberRecord } from './member-change.ts'
export {
  decodeMemberChange,
  decodeMemberRecord,
  encodeMemberChange,
  encodeMemberRecord,
  MAX_MEMBER_URL_BYTES,
  MAX_MEMBER_URLS,
} from './member-change.ts'
export type { KeyInterval } from './folders.ts'
export { partitionKeyOf, isValidSplitKey, keysOfTransaction, rejectCrossPartition } from './folders.ts'
export type { SplitEntry, SplitPosition, Handoff, ShardSplits, SplitPair } from './cut.ts'
export { decodeSplitEntry, decodeShardSplits, encodeSplitEntry, encodeShardSplits } from './cut.ts'
export type {
  FollowedChange,
  FollowedLease,
  FollowedRevision,
  FollowEntry,
  FollowPhase,
  FollowRecord,
  FollowState,
  FollowStep,
} from './follow.ts'
export {
  decodeFollowEntry,
  decodeFollowRecord,
  decodeFollowState,
  encodeFollowEntry,
  encodeFollowRecord,
  encodeFollowState,
  FOLLOW_PATH,
} from './follow.ts'
export type { RestoreEntry, RestoreProgress, RestoreRecord, SpaceSettings } from './restore.ts'
export {
  decodeRestoreEntry,
  decodeRestoreProgress,
  decodeRestoreRecord,
  decodeSpaceSettings,
  encodeRestoreEntry,
  encodeRestoreProgress,
  encodeRestoreRecord,
  encodeSpaceSettings,
  MAX_RESTORE_RECORDS,
  RESTORE_PATH,
} from './restore.ts'
export type { ShardBounds } from './part.ts'
export {
  boundsBetween,
  covers,
  decodeShardBounds,
  encodeShardBounds,
  MAX_SPLIT_KEY_BYTES,
  MAX_INITIAL_SHARDS,
  intersectBounds,
} from './part.ts'
export type {
  ReplicaReason,
  ReplicaPhase,
  SplitReason,
  NewShard,
  SpaceChange,
  SpaceReplica,
  SpaceRecord,
} from './space-change.ts'
export { decodeSpaceChange, decodeSpaceRecord, encodeSpaceChange, encodeSpaceRecord } from './space-change.ts'
export {
  failureMargin,
  OBJECT_METADATA_SPACE,
  isFailureDomainName,
  isSpaceName,
  MAX_LISTED_REPLICAS,
  MAX_REPLICATION_FACTOR,
  shardNameOf,
  shardedSpaceNameOf,
} from './space-rules.ts'
export type {
  AvailableChange,
  AvailableLagResponse,
  AvailableOperation,
  AvailableReadRequest,
  AvailableReadResponse,
  AvailableWatchRequest,
  AvailableWatchResponse,
  AvailableWriteRequest,
  AvailableWriteResponse,
  ReplicaLagView,
} from './available-service.ts'
export {
  AVAILABLE_PATHS,
  decodeAvailableLag,
  decodeAvailableReadResponse,
  decodeAvailableWatchResponse,
  decodeAvailableRead,
  decodeAvailableWatch,
  decodeAvailableWrite,
  decodeAvailableWriteResponse,
  encodeAvailableLag,
  encodeAvailableReadResponse,
  encodeAvailableWatchResponse,
  encodeAvailableRead,
  encodeAvailableWatch,
  encodeAvailableWrite,
  encodeAvailableWriteResponse,
  VALUE_TYPE,
  WRITE_ACTION,
} from './available-service.ts'
export type { DeviceRecord, DeviceResult } from './device-record.ts'
export { decodeDeviceRecord, encodeDeviceRecord } from './device-record.ts'
export type {
  DeviceEntry,
  DevicePullResponse,
  DevicePushRequest,
  DevicePushResponse,
  DeviceToken,
  DeviceTokenRequest,
  DeviceWrite,
} from './device-service.ts'
export {
  decodeDevicePullResponse,
  decodeDevicePull,
  decodeDevicePush,
  decodeDevicePushResponse,
  decodeDeviceToken,
  decodeDeviceTokenRequest,
  decodeSignedDeviceToken,
  encodeSignedDeviceToken,
  DEVICE_PATHS,
  encodeDevicePullResponse,
  encodeDevicePull,
  encodeDevicePush,
  encodeDevicePushResponse,
  encodeDeviceToken,
  encodeDeviceTokenRequest,
  encodeDeviceWrite,
  PUSH_OUTCOME,
} from './device-service.ts'
export type { SpacePermission } from './space-right.ts'
export { permissionToNumber, permissionFromNumber } from './space-right.ts'
export type {
  AllowRequest,
  CreateShardedRequest,
  SplitSpaceRequest,
  DrainedView,
  LeadSpaceRequest,
  ListSpacesRequest,
  ShardsRequest,
  SpaceReplicaView,
  SpacesResponse,
  SpaceUsersRequest,
  SpaceUserView,
  SpaceView,
} from './space-service.ts'
export {
  decodeAllowRequest,
  decodeCreateSpaceRequest,
  decodeCreateShardedRequest,
  decodeSplitSpaceRequest,
  decodeDeleteSpaceRequest,
  decodeListSpacesRequest,
  decodeShardsRequest,
  decodeDrainRequest,
  decodeLeadSpaceRequest,
  decodeMoveSpaceRequest,
  decodeSpacesResponse,
  decodeSpaceUsersRequest,
  decodeSpaceUsersResponse,
  encodeAllowRequest,
  encodeCreateSpaceRequest,
  encodeCreateShardedRequest,
  encodeSplitSpaceRequest,
  encodeDeleteSpaceRequest,
  encodeListSpacesRequest,
  encodeShardsRequest,
  encodeDrainRequest,
  encodeLeadSpaceRequest,
  encodeMoveSpaceRequest,
  encodeSpacesResponse,
  encodeSpaceUsersRequest,
  encodeSpaceUsersResponse,
  FREES_METADATA,
  FORWARDED_METADATA,
  SPACE_METADATA,
  TRUST_CLOCKS_METADATA,
  SPACE_PATHS,
} from './space-service.ts'
export type { ShardRedirect } from './part-moved.ts'
export {
  decodeShardRedirect,
  encodeShardRedirect,
  MOVED_METADATA,
  redirectFromCancelReason,
  redirectToCancelReason,
} from './part-moved.ts'
export type { CrdtMessage, CrdtEntry, Change, Dot, DottedValue, CounterShare, VersionVector } from './causal-types.ts'
export {
  decodeChanges,
  decodeDottedValues,
  decodeVector,
  encodeChanges,
  encodeDottedValues,
  encodeVector,
} from './causal.ts'
export type { BackupTrailer, BackupFormat, BackupHeader, BackupPair } from './backup-file.ts'
export { createBackupDecoder, createBackupEncoder, FORMAT_METADATA } from './backup-file.ts'
export type { HashFunctions } from './sha256.ts'
export { beginSha256 } from './sha256.ts'
export type { BoltFile, BoltSource } from './bolt-reader.ts'
export { isBolt } from './bolt-layout.ts'
export { openBolt } from './bolt-reader.ts'
export { writeBolt } from './bolt-writer.ts'
export type { EtcdBucket } from './etcd-file.ts'
export {
  decodeEtcdLease,
  decodeEtcdUser,
  decodeRevision,
  ETCD_BUCKETS,
  encodeEtcdLease,
  encodeEtcdUser,
  encodeRevision,
  etcdNumber,
} from './etcd-file.ts'
export { createPeerEncoder, decodePeerFrame, encodePeerFrame } from './peer-frame.ts'
export { MAX_LEASE_QUERIES, MAX_SPACE_PORTS } from './peer-types.ts'
export type {
  LeaseAnswer,
  LeaseQuery,
  PeerFrame,
  ServedReplica,
  ServerSite,
  SpaceStats,
  SpacePort,
  SnapshotPair,
} from './peer-types.ts'
export type { BlobRange } from './chunks-service.ts'
export { BLOB_PATHS, decodeBlobRange, encodeBlobRange } from './chunks-service.ts'
export type {
  CheckFilesRequest,
  CheckFilesResponse,
  ServerBlobStats,
  LostObject,
  BlobStatsResponse,
  PlacementGroupStats,
} from './files-check.ts'
export {
  decodeCheckFilesRequest,
  decodeCheckFilesResponse,
  decodeBlobStatsResponse,
  encodeCheckFilesRequest,
  encodeCheckFilesResponse,
  encodeBlobStatsResponse,
} from './files-check.ts'
export type {
  PinAction,
  PinResponse,
  ObjectBlob,
  RestoreBucketRequest,
  RestoreObjectRequest,
  RestoreKeyRequest,
  RestoreResponse,
} from './files-saving.ts'
export {
  decodePinRequest,
  decodePinResponse,
  decodeObjectBlob,
  decodeRestoreBucketRequest,
  decodeRestoreObjectRequest,
  decodeRestoreKeyRequest,
  decodeRestoreResponse,
  encodePinRequest,
  encodePinResponse,
  encodeObjectBlob,
  encodeRestoreBucketRequest,
  encodeRestoreObjectRequest,
  encodeRestoreKeyRequest,
  encodeRestoreResponse,
  OBJECT_BACKUP_PATHS,
} from './files-saving.ts'
export type { BucketCounts, FilesEntry, FilesRequest, FilesResponse } from './files-service.ts'
export {
  decodeFilesRequest,
  decodeFilesResponse,
  encodeFilesRequest,
  encodeFilesResponse,
  FILES_PATHS,
  NO_COUNTS,
} from './files-service.ts'
export {
  BREAK_FAULT_MS,
  BREAK_PATH,
  BREAK_SLOW_MS,
  BREAK_SPACES,
  type BreakResponse,
  type BreakCommand,
  type BreakLink,
  type BreakRequest,
  type BreakServer,
  type BreakState,
} from './break-protocol.ts'
export type {
  PresignRequest,
  PresignResponse,
  ListedEntry,
  ListFilesRequest,
  ListFilesResponse,
  MeasureRequest,
  MeasureResponse,
} from './files-looking.ts'
export {
  decodePresignRequest,
  decodePresignResponse,
  decodeListFilesRequest,
  decodeListFilesResponse,
  decodeMeasureRequest,
  decodeMeasureResponse,
  encodePresignRequest,
  encodePresignResponse,
  encodeListFilesRequest,
  encodeListFilesResponse,
  encodeMeasureRequest,
  encodeMeasureResponse,
} from './files-looking.ts'
export type {
  Expiration,
  VersioningRequest,
  VersioningResponse,
  RuleFlaw,
  RuleSummary,
  UndeleteRequest,
  UndeleteResponse,
} from './files-undo.ts'
export {
  decodeVersioningRequest,
  decodeVersioningResponse,
  decodeUndeleteRequest,
  decodeUndeleteResponse,
  encodeVersioningRequest,
  encodeVersioningResponse,
  encodeUndeleteRequest,
  encodeUndeleteResponse,
} from './files-undo.ts'
export { alwaysWrites, CALL_EFFECTS } from './call-effects.ts'
