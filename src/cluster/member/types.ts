/** How a server is configured, and what it reports to the program that runs it. */
import type { Failure, GroupId, InvariantViolation, MemberId } from '../../platform/base/index.ts'
import type { Address, TlsOptions } from '../../platform/world/index.ts'
import type { CreateLinks } from '../../replication/transport/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { AutoCompaction } from './storage/compactor.ts'
import type { BootstrapMember } from './members/identity.ts'
import type { Levels } from './members/levels.ts'
import type { Remembered } from './past/remembered.ts'

export type ServerOptions = {
  /** This server's name. It is unique in the cluster, and one of `cluster`'s names if that is given. */
  readonly name: string
  /** The directory of this server's files. It is made if it does not exist. */
  readonly dataDirectory: string
  /** The address at which clients and members connect. There is one port for everything. */
  readonly listen: Address
  /**
   * Further ports, each for one space: addresses to listen at, by the names of spaces. Clients that cannot send Skein's
   * metadata, such as etcd's, use a space through them.
   */
  readonly listenSpaces?: Readonly<Record<string, Address>>
  /** The address that other servers and clients connect to. The default is the listening address. */
  readonly advertise?: Address
  /**
   * Begins a cluster of these servers. All of them are given the same list, in any order, because the ids of the
   * cluster and its members are derived from it. It counts at the first start only; afterwards the cluster itself
   * decides on its members.
   */
  readonly cluster?: readonly BootstrapMember[]
  /**
   * Instead of `cluster`: addresses of a running cluster that this server joins. It adds itself if the cluster has no
   * member at its address yet. It counts at the first start only.
   */
  readonly join?: readonly Address[]
  /**
   * The cluster's shared secret of 32 bytes. Members prove to each other that they have it. If it is left out, the one
   * in the data directory counts, and a server that begins alone draws it there at its first start.
   */
  readonly clusterKey?: Uint8Array
  /** Gives clusters different ids whose servers have the same names. */
  readonly clusterToken?: string
  readonly engine?: 'lmdb' | 'memory'
  /**
   * A server that hears nothing from a leader for this long starts an election. The default is 1000, the minimum 50.
   */
  readonly electionTimeoutMs?: number
  /** How often the leader shows that it lives. The default is 100, the maximum a fifth of the election timeout. */
  readonly heartbeatIntervalMs?: number
  /**
   * While small writes follow each other closely, copies that a majority does not need get them up to so many
   * milliseconds later, several together. The default is 5, the maximum 100. With 0 all copies get each write at once.
   */
  readonly spareCopyDelayMs?: number
  /**
   * TLS on the port. With `requestClientCert`, clients need a certificate, and members need one besides the cluster
   * key. Probes over plain HTTP (`/livez`, `/readyz`, `/health`, `/version`) need none.
   */
  readonly tls?: TlsOptions
  /**
   * TLS between members: the certificate that this server shows, and the names that the others' certificates must have.
   * Options that are left out are those of `tls`.
   */
  readonly peerTls?: TlsOptions
  /** Allows a public address without TLS, so that anybody on the network can read along. */
  readonly insecure?: boolean
  /**
   * How long a request may take before it is answered `timed-out`, in milliseconds. As in etcd, the default is 5000 and
   * two election timeouts.
   */
  readonly requestTimeoutMs?: number
  /**
   * The size of the database, in bytes, from which on writes that would make it larger are refused: etcd's
   * `--quota-backend-bytes`. The default, also for 0, is 2 GiB. A negative number means no quota.
   */
  readonly quotaBytes?: number
  /** How long an unused login lasts, in milliseconds: etcd's `--auth-token-ttl`. The default is 5 minutes. */
  readonly authTokenTtlMs?: number
  /**
   * Logins get JSON Web Tokens that are signed with these keys: etcd's `--auth-token jwt`. All servers need the same.
   */
  readonly jwt?: JwtOptions
  /**
   * How slowly passwords are hashed: etcd's `--bcrypt-cost`, from 4 to 31. Each step takes twice as long. The default
   * is 10.
   */
  readonly bcryptCost?: number
  /**
   * How much history to keep: etcd's `--auto-compaction-retention`. 0 keeps everything. If this is left out, the oldest
   * history goes by itself once a space uses half of its quota.
   */
  readonly autoCompaction?: AutoCompaction
  /**
   * How often the leader compares the replicas, in milliseconds. It raises the alarm CORRUPT if they differ. If this is
   * left out, it never compares them.
   */
  readonly corruptCheckMs?: number
  /**
   * After a server has been away for this time, in milliseconds, its copies of spaces are made again on other servers.
   * The default is 10 minutes. `Infinity` turns it off.
   */
  readonly replaceAfterMs?: number
  /**
   * The zone in which this server runs, and its machine. The copies of a space are spread over different zones and
   * machines if there are several.
   */
  readonly zone?: string
  readonly machine?: string
  /**
   * The origins whose web pages may call this server by plain HTTP from a browser. The default is none. etcd's is
   * `['*']`, which lets any page that a user opens read and write the store.
   */
  readonly cors?: readonly string[]
  /**
   * Further names, without ports, by which plain HTTP may ask this server if it listens on a loopback address without
   * TLS. Addresses, names without a dot, names below `localhost` and the hosts of members are always accepted; others
   * could belong to a web page that has let its name point to this machine. Programs for S3 may put the name of a
   * bucket before each of these names.
   */
  readonly httpHosts?: readonly string[]
  /** Restrictions that etcd's flags can ask for. `skein etcd` sets them. */
  readonly access?: AccessRules
  /**
   * Serves the console to everybody who reaches this server. Without it, a server that other machines reach serves the
   * console only if calls need a user or clients need certificates.
   */
  readonly console?: boolean
  /** Limits of memory and disk. The defaults are for a server that has its machine to itself. */
  readonly tuning?: Partial<Tuning>
  /** Connects to these members, by name, at other addresses than those that they tell. Tests put proxies there. */
  readonly dialOverrides?: Readonly<Record<string, Address>>
  /** Lets a new cluster begin like one of an older version, which has to finish its upgrade. This is for tests. */
  readonly beginsAsOlder?: boolean
  /** Observes the consensus of this server while it works. The lab checks its invariants with it. */
  readonly witness?: ReplicaObserver | undefined
  /** Gives the observer of a space's copy each time that this server, whose id is `self`, opens one. */
  readonly witnessOf?: (space: GroupId, self: MemberId) => ReplicaObserver
  /** Replaces the connections between members. The lab loses and changes messages that way. */
  readonly createLinks?: CreateLinks
}

export type AccessRules = {
  /** A client certificate only admits its client: its common name is not taken as a user. */
  readonly ignoresCommonNames?: boolean
  /** Turns the JSON gateway off. */
  readonly disablesGateway?: boolean
  /** HTTP requests other than gRPC are answered only if their Host header, without the port, is one of these. */
  readonly hostWhitelist?: readonly string[]
}

/** The options of a member that runs. Its key is the one that was given or kept. */
export type MemberOptions = ServerOptions & Required<Pick<ServerOptions, 'clusterKey'>>

export type JwtOptions = {
  /** As RFC 7518 calls it: RS256, PS256, ES256, HS256, or one of these with 384 or 512. */
  readonly signMethod: string
  /**
   * The contents of the key's file, in PEM, or the secret of `HS…`. A server without it takes tokens and issues none.
   */
  readonly privateKey?: Uint8Array
  /** The public key. It is needed only if there is no private key. */
  readonly publicKey?: Uint8Array
  /** How long a login lasts, in milliseconds. The default is 5 minutes. */
  readonly ttlMs?: number
}

/** Limits that can be changed. `LIMITS` has the defaults. */
export type Tuning = {
  /** How many log entries are kept for followers that are a little behind. */
  readonly keepEntries: number
  /** The size of the log, in bytes, above which entries are no longer kept for followers. */
  readonly maxHeldLogBytes: number
  /** A checkpoint of the storage engine starts when it has this many bytes that are not on disk. */
  readonly checkpointBytes: number
  /** The longest time, in milliseconds, that such bytes wait for a checkpoint. */
  readonly checkpointDelayMs: number
  /** With this many bytes that are not on disk, the server applies nothing more until the disk has caught up. */
  readonly maxOverlayBytes: number
  /** The length, in bytes, at which the log begins another file. */
  readonly segmentBytes: number
  /** A snapshot that makes no progress for this long is given up, in milliseconds. */
  readonly snapshotTimeoutMs: number
  /**
   * How much of a write over many keys is done in one turn. A key that is read counts once, a key that changes
   * several times.
   */
  readonly stepsPerSlice: number
  /**
   * How long a part of a wide space keeps what it gave to another part, for watches that lack it. The default is
   * 600,000 ms.
   */
  readonly givenKeptMs: number
  /**
   * The size, in bytes, at which a part of a wide space is cut by itself. The default is half of the quota, and 1 GiB
   * at most. `Infinity` turns it off.
   */
  readonly cutBytes: number
  /** The number of writes per second from which on a part of a wide space is cut by itself. The default is 1,000. */
  readonly cutWritesPerSecond: number
  /**
   * How often watches that asked for progress notifications get one while nothing happens. The default is
   * etcd's, 600,000.
   */
  readonly watchProgressMs: number
  /**
   * Objects of up to `inlineBytes` are values, and larger ones are in files of `chunkBytes`, with a checksum for each
   * `blockBytes`. Within `scrubMs` each server reads everything once, to find damage. `dayMs` is how long a day is for
   * rules that end files. Whatever goes through all files reads `pageRecords` records at once, which is at least 2.
   */
  readonly files: {
    readonly inlineBytes?: number
    readonly chunkBytes?: number
    readonly blockBytes?: number
    readonly scrubMs?: number
    readonly dayMs?: number
    readonly pageRecords?: number
  }
}

export type ServerEvent =
  /** The leader has changed. `name` is its name in the cluster's list. Both are undefined while nobody leads. */
  | {
      readonly type: 'leader'
      readonly leader: MemberId | undefined
      readonly name: string | undefined
      readonly term: number
    }
  | { readonly type: 'peer-refused'; readonly reason: Failure }
  /** A message for the operator. The server goes on. */
  | { readonly type: 'warning'; readonly message: string }
  /**
   * The cluster goes on without this server, which stops by itself and never starts again on this directory. Either it
   * was removed (`member-removed`), or it had begun the cluster alone and has lost its disk since (`wrong-instance`).
   */
  | { readonly type: 'removed'; readonly reason: Failure }
  | { readonly type: 'failed'; readonly violation: InvariantViolation }

export interface RunningServer {
  readonly memberId: MemberId
  readonly address: Address
  readonly status: () => ServerStatus
  /**
   * Raises the cluster's level if a function needs it. Functions of the server that need a level call this by
   * themselves.
   */
  readonly need: Levels['need']
  /** Returns what this server knows of the past of all servers. */
  readonly remembered: () => Remembered
  /**
   * Stops gracefully: hands over leadership, answers or refuses open requests, and has everything on disk before
   * it closes.
   */
  stop(done: () => void): void
}

export type ServerStatus = {
  readonly name: string
  readonly memberId: MemberId
  readonly leader: MemberId | undefined
  readonly role: string
  /** Whether this server has a copy of the data but no vote. */
  readonly isLearner: boolean
  readonly term: number
  readonly lastIndex: number
  /** The index of the last log entry that this server has on disk. */
  readonly durableIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly revision: number
  /**
   * The cluster's level, which says which functions of newer versions it may use: see platform/base/levels.ts. It never falls.
   */
  readonly level: number
}
