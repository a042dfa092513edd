/** The entry point `skein/lab`: deterministic simulation and history checking for applications. */
export * from './lab/sandbox/index.ts'
