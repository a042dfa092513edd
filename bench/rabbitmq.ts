/** Three nodes of Debian's RabbitMQ with quorum queues, on loopback. They run until this process exits. */
import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect, type ChannelModel } from 'amqplib'
import { freePorts } from '../src/platform/world/node/index.ts'
import type { Side } from './applications/side.ts'
import { makeDirectory, run, startProcess } from './cleanup.ts'
import { untilSuccess } from './operations/row.ts'

/** The scripts in /usr/sbin switch to the system's `rabbitmq` user and its directories. */
const BIN = '/usr/lib/rabbitmq/bin'
const NODES = 3
/** RabbitMQ's guide to consumer acknowledgements recommends 100 to 300 for throughput. */
export const PREFETCH = 100

export type RabbitMq = Pick<Side, 'push' | 'work'> & { readonly version: string; readonly pids: readonly number[] }

const nameOf = (node: number): string => `bench${node}@localhost`

export async function startRabbitMq(): Promise<RabbitMq> {
  if (!existsSync(BIN)) throw new Error('RabbitMQ is not installed: apt-get install rabbitmq-server')
  const directory = makeDirectory('rabbitmq-bench-')
  const [epmdPort, ...ports] = await freePorts(1 + 2 * NODES)
  const env = {
    PATH: process.env['PATH'],
    HOME: directory,
    LANG: 'C.UTF-8',
    ERL_EPMD_ADDRESS: '127.0.0.1',
    ERL_EPMD_PORT: String(epmdPort),
    // Applies to every Erlang VM, including those of the CLI tools, which also listen.
    ERL_AFLAGS: '-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}',
  }
  writeFileSync(join(directory, '.erlang.cookie'), randomBytes(16).toString('hex'), { mode: 0o400 })
  writeFileSync(join(directory, 'plugins'), '[].')
  startProcess('epmd', [], 'ignore', env)
  await untilSuccess(async () => run('epmd', ['-names'], env))

  const open = async (node: number): Promise<ChannelModel> =>
    connect(`amqp://127.0.0.1:${ports[node]}`, { noDelay: true })
  const startNode = async (node: number): Promise<number> => {
    const config = join(directory, `${node}.conf`)
    const seed = [
      'cluster_formation.peer_discovery_backend = classic_config',
      `cluster_formation.classic_config.nodes.1 = ${nameOf(0)}`,
    ]
    const lines = [`listeners.tcp.1 = 127.0.0.1:${ports[node]}`, ...(node === 0 ? [] : seed)]
    writeFileSync(config, `${lines.join('\n')}\n`)
    const { pid = 0 } = startProcess(join(BIN, 'rabbitmq-server'), ['-noinput'], 'ignore', {
      ...env,
      // Makes the script exec the VM, so that the child is the node itself.
      RABBITMQ_ALLOW_INPUT: 'true',
      // The nodes share their cores, so schedulers are not pinned.
      RABBITMQ_SCHEDULER_BIND_TYPE: 'u',
      // The syslog library opens a UDP socket even when unused, by default on all interfaces.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-syslog protocol {rfc3164,udp,[{ip,{127,0,0,1}}]}',
      RABBITMQ_NODENAME: nameOf(node),
      RABBITMQ_DIST_PORT: String(ports[NODES + node]),
      RABBITMQ_CONFIG_FILE: config,
      RABBITMQ_MNESIA_BASE: directory,
      RABBITMQ_LOG_BASE: directory,
      RABBITMQ_ENABLED_PLUGINS_FILE: join(directory, 'plugins'),
    })
    await (await untilSuccess(async () => open(node))).close()
    return pid
  }
  // Nodes join one at a time, because concurrent joins can form separate clusters.
  const pids: number[] = []
  for (let node = 0; node < NODES; node++) pids.push(await startNode(node))

  // A queue's leader is on the node that declares it, and all clients connect there.
  const connection = await open(0)
  const producer = await connection.createConfirmChannel()
  return {
    version: connection.connection.serverProperties.version,
    pids,
    push: async (queue, value) =>
      new Promise<void>((resolve, reject) => {
        producer.sendToQueue(queue, Buffer.from(JSON.stringify(value)), { persistent: true }, (error: unknown) =>
          error === null ? resolve() : reject(new Error('RabbitMQ did not confirm a job', { cause: error })),
        )
      }),
    async work(queue, workers, onJob) {
      await producer.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } })
      const status = await run(join(BIN, 'rabbitmq-queues'), ['-n', nameOf(0), 'quorum_status', queue], env)
      if (!pids.every((_, node) => status.includes(nameOf(node))))
        throw new Error(`${queue} does not have ${NODES} replicas:\n${status}`)
      const consumers = await Promise.all(Array.from({ length: workers }, async () => open(0)))
      for (const consumer of consumers) {
        const channel = await consumer.createChannel()
        await channel.prefetch(PREFETCH)
        await channel.consume(queue, (job) => {
          if (job === null) throw new Error(`RabbitMQ cancelled a consumer of ${queue}`)
          onJob(JSON.parse(job.content.toString()) as number)
          channel.ack(job)
        })
      }
      return async () => void (await Promise.all(consumers.map(async (consumer) => consumer.close())))
    },
  }
}
