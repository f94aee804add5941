/** What `Epochs` does in a cluster that is too small for them. */
export const NO_EPOCHS = {
  epoch: 0,
  trusted: null,
  wanted: null,
  pledged: null,
  check: null,
  noteHolders: () => true,
  noteTrim: async () => undefined,
  hear: async () => undefined,
  pledgeFor: () => undefined,
};

/** The same for the services of an upload. */
export const WITHOUT_HOMES = { epochs: NO_EPOCHS, witnesses: { find: async () => true } };
