/** The command table entries for a local cluster. */
import type { Command } from '../command.ts'
import { CONTROL_OPTIONS, controlServers } from './control-commands.ts'
import { demo } from '../demo/demo.ts'
import { up, UP_OPTIONS } from './up.ts'

export const LOCAL_COMMANDS: readonly Command[] = [
  {
    name: 'up',
    group: 'local',
    summary: 'start a local cluster',
    usage: '[--servers N] [--port PORT] [--data DIR]',
    options: UP_OPTIONS,
    details: [
      'Starts the servers S1, S2, … as separate processes and stays in the foreground. Clients can connect once it prints a line that begins with “ready”.',
      'Ctrl-C, or SIGTERM to any of the processes, stops all servers. A killed server stays down until you run skein restart.',
    ],
    examples: ['up', 'up --servers 3 --port 8801 --data ./three', 'up --servers 3 --max-servers 12'],
    run: up,
  },
  {
    name: 'demo',
    group: 'local',
    summary: 'demonstrate failover, scaling, partitions, sharding and offline sync',
    usage: '[grow | cap | wide | train | mars | scale]',
    options: {},
    details: [
      'skein demo kills three of five servers and restarts them.',
      'skein demo grow adds three servers to a cluster, then loses one permanently.',
      'skein demo cap partitions the network, and shows the CAP theorem with a strong and an available space.',
      'skein demo wide fills a sharded space beyond the quota of any one server.',
      'skein demo train serves a page with two offline clients that share notes. Ctrl-C stops it.',
      'skein demo mars links two clusters through a carrier that delays, loses and damages files.',
      'skein demo scale simulates a cluster that grows under load and shrinks afterwards. It takes a minute.',
      'Each claim is checked before it is printed. Exits with 0 if all of them hold. The data is temporary.',
    ],
    examples: ['demo', 'demo grow', 'demo cap', 'demo wide', 'demo train', 'demo scale'],
    run: demo,
  },
  {
    name: 'kill',
    group: 'local',
    summary: 'crash a local server (SIGKILL)',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['kill S3', 'kill leader'],
    run: (parsed, output) => controlServers('kill', parsed, output),
  },
  {
    name: 'pause',
    group: 'local',
    summary: 'freeze a local server (SIGSTOP); its connections stay open',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['pause S2'],
    run: (parsed, output) => controlServers('pause', parsed, output),
  },
  {
    name: 'resume',
    group: 'local',
    summary: 'resume a paused server (SIGCONT)',
    usage: 'SERVER…',
    options: CONTROL_OPTIONS,
    examples: ['resume S2'],
    run: (parsed, output) => controlServers('resume', parsed, output),
  },
  {
    name: 'restart',
    group: 'local',
    summary: 'restart a local server, stopping it gracefully first if it is running',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['restart S3'],
    run: (parsed, output) => controlServers('restart', parsed, output),
  },
]
