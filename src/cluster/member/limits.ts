/** All limits of a server, and the behaviour at each (ARCHITECTURE.md, architecture rule 7). Sizes are in bytes. */

export const LIMITS = {
  /**
   * The storage engine checkpoints at this many dirty bytes, or when the oldest change has waited about `checkpointDelayMs`.
   */
  checkpointBytes: 16_777_216,
  checkpointDelayMs: 2_000,
  /** Applying log entries stalls at this many dirty bytes until the storage engine's checkpoint catches up. */
  maxOverlayBytes: 134_217_728,
  segmentBytes: 67_108_864,
  markerDelayMs: 50,
  fullRetryMs: 500,
  links: {
    /** Maximum size of a peer frame: twice the largest request, with room for its envelope. */
    maxFrameBytes: 16_777_216,
    /** Send queue per peer connection. Beyond it, control frames are dropped (Raft retries) and bulk frames wait. */
    maxQueuedBytes: 33_554_432,
    redialMinMs: 20,
    redialMaxMs: 1_000,
    handshakeTimeoutMs: 3_000,
    longestHandshakeMs: 60_000,
  },
  raft: {
    preVote: true,
    breakPreVoteTies: true,
    checkQuorum: true,
    /** Assumed clock drift bound, used only by lease reads. NTP daemons slew clocks by up to a twelfth. */
    maxDriftPpm: 200_000,
    maxAppendBytes: 1_048_576,
    maxInflightMessages: 256,
    maxInflightBytes: 16_777_216,
    maxUncommittedBytes: 67_108_864,
    maxTailBytes: 33_554_432,
    /** A cached entry takes about 1 KiB beyond its data, and a server may host a thousand groups. */
    spareTailEntries: 64,
  },
  replica: {
    keepEntries: 10_000,
    maxHeldLogBytes: 1_073_741_824,
    maxPendingProposals: 16_384,
    maxPendingBytes: 67_108_864,
    maxPendingReads: 65_536,
    snapshotTimeoutMs: 30_000,
  },
  /** The largest request of a client. This is the default of etcd's `--max-request-bytes`. */
  maxRequestBytes: 1_572_864,
  /** What a transaction may hold beside one value of up to that size, so that every stored value can be written again. */
  maxEnvelopeBytes: 65_536,
  /** The index entries that a delete of ranges or of a lease may remove. Beyond it, a client's is refused, and an expiry goes in steps. */
  maxDeletedEntries: 50_000,
  grpc: {
    /** Maximum gRPC message size. As in etcd: 1.5 MiB for the request and 512 KiB of overhead. */
    maxMessageBytes: 2_097_152,
    maxConcurrentCalls: 4_096,
    maxHeaderListBytes: 65_536,
    callWindowBytes: 1_048_576,
    connectionWindowBytes: 4_194_304,
    /**
     * Maximum buffered bytes of partially received requests. Equals `replica.maxPendingBytes`, beyond which writes are
     * rejected anyway.
     */
    maxPartialBytes: 67_108_864,
    maxOutputBytes: 67_108_864,
  },
  /** Total unread response bytes. Beyond this, the client that has stalled longest is disconnected. */
  maxUnreadBytes: 268_435_456,
  /** Maximum client connections. Further ones are reset. */
  maxConnections: 16_384,
  recogniseTimeoutMs: 10_000,
  /** Grace period for in-flight calls at shutdown. */
  drainMs: 300,
} as const
