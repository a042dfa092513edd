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

export { lengthWord, RECORD_BYTES, recordLength } from './record-length.ts'
export { createSummer, createSumReader, recogniseSums, SUMS_BEGINNING } from './summed-stream.ts'
export { createdAt, firstPage, isPlace, lastBefore, lineInterval, nextPage, placeKey } from './line-keys.ts'
export type { DescribeResponse } from './skein-session.ts'
export {
  decodeDescribeResponse,
  DESCRIBE_PATH,
  encodeDescribeResponse,
  lifeInSessionId,
  positionInSessionId,
  RESULTS_PER_SESSION,
  sessionIdAfter,
} from './skein-session.ts'
export type {
  AskedHistory,
  DaysOfSpace,
  FiguresOfPast,
  HistoryAnswer,
  HistorySection,
  PartOfPast,
  QueueOfPast,
  SpaceOfPast,
} from './history-answer.ts'
export { HISTORY_OF_SERVER, HISTORY_SECTIONS } from './history-answer.ts'
export type { CutWhy, PastEvent, PastNews, SpaceRanges } from './past-event.ts'
export { decodePastEvent, encodePastEvent, numbersIn, rangesOf } from './past-event.ts'
export type { PastFigure } from './past-figures.ts'
export { foldFigures, PAST_FIGURE_NAMES, PAST_FIGURES, PAST_STEPS } from './past-figures.ts'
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
export { folderOf, isCut, keysOfTransaction, refuseFolders } from './folders.ts'
export type { CutEntry, CutPosition, Gift, PartCuts, TakenPair } from './cut.ts'
export { decodeCutEntry, decodePartCuts, encodeCutEntry, encodePartCuts } from './cut.ts'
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
export type { PartBounds } from './part.ts'
export {
  boundsBetween,
  covers,
  decodePartBounds,
  encodePartBounds,
  MAX_CUT_BYTES,
  MOST_FIRST_PARTS,
  within,
} from './part.ts'
export type { CopyReason, CopyPhase, CutReason, NewPart, SpaceChange, SpaceCopy, SpaceRecord } from './space-change.ts'
export { decodeSpaceChange, decodeSpaceRecord, encodeSpaceChange, encodeSpaceRecord } from './space-change.ts'
export {
  failureMargin,
  FILES_SPACE,
  isPlaceName,
  isSpaceName,
  MAX_LISTED_COPIES,
  MAX_SPACE_COPIES,
  partNameOf,
  wideNameOf,
} from './space-rules.ts'
export type {
  AvailableChange,
  AvailableDistanceResponse,
  AvailableOperation,
  AvailableReadRequest,
  AvailableReadResponse,
  AvailableWatchRequest,
  AvailableWatchResponse,
  AvailableWriteRequest,
  AvailableWriteResponse,
  CopyDistanceView,
} from './available-service.ts'
export {
  AVAILABLE_PATHS,
  decodeAvailableDistance,
  decodeAvailableFound,
  decodeAvailableNews,
  decodeAvailableRead,
  decodeAvailableWatch,
  decodeAvailableWrite,
  decodeAvailableWritten,
  encodeAvailableDistance,
  encodeAvailableFound,
  encodeAvailableNews,
  encodeAvailableRead,
  encodeAvailableWatch,
  encodeAvailableWrite,
  encodeAvailableWritten,
  VALUE_TYPE,
  WRITE_ACTION,
} from './available-service.ts'
export type { DeviceRecord, DeviceResult } from './device-record.ts'
export { decodeDeviceRecord, encodeDeviceRecord } from './device-record.ts'
export type {
  DeviceCell,
  DevicePullResponse,
  DevicePushRequest,
  DevicePushResponse,
  DeviceToken,
  DeviceTokenRequest,
  DeviceWrite,
} from './device-service.ts'
export {
  decodeDeviceNews,
  decodeDevicePull,
  decodeDevicePush,
  decodeDevicePushed,
  decodeDeviceToken,
  decodeDeviceTokenRequest,
  decodeSignedDeviceToken,
  encodeSignedDeviceToken,
  DEVICE_PATHS,
  encodeDeviceNews,
  encodeDevicePull,
  encodeDevicePush,
  encodeDevicePushed,
  encodeDeviceToken,
  encodeDeviceTokenRequest,
  encodeDeviceWrite,
  PUSH_OUTCOME,
} from './device-service.ts'
export type { SpaceRight } from './space-right.ts'
export { numberOfRight, rightOfNumber } from './space-right.ts'
export type {
  AllowRequest,
  CreateWideRequest,
  CutSpaceRequest,
  DrainedView,
  LeadSpaceRequest,
  ListSpacesRequest,
  PartsRequest,
  SpaceCopyView,
  SpacesResponse,
  SpaceUsersRequest,
  SpaceUserView,
  SpaceView,
} from './space-service.ts'
export {
  decodeAllowRequest,
  decodeCreateSpaceRequest,
  decodeCreateWideRequest,
  decodeCutSpaceRequest,
  decodeDeleteSpaceRequest,
  decodeListSpacesRequest,
  decodePartsRequest,
  decodeDrainRequest,
  decodeLeadSpaceRequest,
  decodeMoveSpaceRequest,
  decodeSpacesResponse,
  decodeSpaceUsersRequest,
  decodeSpaceUsersResponse,
  encodeAllowRequest,
  encodeCreateSpaceRequest,
  encodeCreateWideRequest,
  encodeCutSpaceRequest,
  encodeDeleteSpaceRequest,
  encodeListSpacesRequest,
  encodePartsRequest,
  encodeDrainRequest,
  encodeLeadSpaceRequest,
  encodeMoveSpaceRequest,
  encodeSpacesResponse,
  encodeSpaceUsersRequest,
  encodeSpaceUsersResponse,
  FREES_METADATA,
  PASSED_ON_METADATA,
  SPACE_METADATA,
  TRUST_CLOCKS_METADATA,
  SPACE_PATHS,
} from './space-service.ts'
export type { PartMoved } from './part-moved.ts'
export { decodePartMoved, encodePartMoved, MOVED_METADATA, moveOfReason, reasonOfMove } from './part-moved.ts'
export type { CausalMessage, Cell, Change, Dot, Held, Share, Vector } from './causal-types.ts'
export { decodeChanges, decodeHeld, decodeVector, encodeChanges, encodeHeld, encodeVector } from './causal.ts'
export type { BackupEnd, BackupFormat, BackupHeader, BackupPair } from './backup-file.ts'
export { createBackupDecoder, createBackupEncoder, FORMAT_METADATA } from './backup-file.ts'
export type { Sums } from './sha256.ts'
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
export { MAX_LEASE_ASKS, MAX_SPACE_PORTS } from './peer-types.ts'
export type {
  LeaseAnswer,
  LeaseAsk,
  PeerFrame,
  ServedCopy,
  ServerSite,
  SpaceFigures,
  SpacePort,
  SnapshotPair,
} from './peer-types.ts'
export type { BlobRange } from './chunks-service.ts'
export { CHUNKS_PATHS, decodeBlobRange, encodeBlobRange } from './chunks-service.ts'
export type {
  CheckFilesRequest,
  CheckFilesResponse,
  FilesServer,
  LostFile,
  ShardTallies,
  ShardTally,
} from './files-check.ts'
export {
  decodeCheckFilesRequest,
  decodeCheckFilesResponse,
  decodeShardTallies,
  encodeCheckFilesRequest,
  encodeCheckFilesResponse,
  encodeShardTallies,
} from './files-check.ts'
export type {
  HoldAct,
  HoldResponse,
  FileBlob,
  RestoreBucketRequest,
  RestoreFileRequest,
  RestoreKeyRequest,
  RestoreResponse,
} from './files-saving.ts'
export {
  decodeHoldRequest,
  decodeHoldResponse,
  decodeFileBlob,
  decodeRestoreBucketRequest,
  decodeRestoreFileRequest,
  decodeRestoreKeyRequest,
  decodeRestoreResponse,
  encodeHoldRequest,
  encodeHoldResponse,
  encodeFileBlob,
  encodeRestoreBucketRequest,
  encodeRestoreFileRequest,
  encodeRestoreKeyRequest,
  encodeRestoreResponse,
  SAVING_PATHS,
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
  type BreakAnswer,
  type BreakCommand,
  type BreakLink,
  type BreakRequest,
  type BreakServer,
  type BreakState,
} from './break-protocol.ts'
export type {
  AddressRequest,
  AddressResponse,
  ListedEntry,
  ListFilesRequest,
  ListFilesResponse,
  MeasureRequest,
  MeasureResponse,
} from './files-looking.ts'
export {
  decodeAddressRequest,
  decodeAddressResponse,
  decodeListFilesRequest,
  decodeListFilesResponse,
  decodeMeasureRequest,
  decodeMeasureResponse,
  encodeAddressRequest,
  encodeAddressResponse,
  encodeListFilesRequest,
  encodeListFilesResponse,
  encodeMeasureRequest,
  encodeMeasureResponse,
} from './files-looking.ts'
export type {
  Expiration,
  KeepRequest,
  KeepResponse,
  RuleFlaw,
  RuleSummary,
  UndeleteRequest,
  UndeleteResponse,
} from './files-undo.ts'
export {
  decodeKeepRequest,
  decodeKeepResponse,
  decodeUndeleteRequest,
  decodeUndeleteResponse,
  encodeKeepRequest,
  encodeKeepResponse,
  encodeUndeleteRequest,
  encodeUndeleteResponse,
} from './files-undo.ts'
export { alwaysWrites, CALL_EFFECTS } from './call-effects.ts'
