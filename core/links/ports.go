package links

// FirstPort and LastPort are the range in which links listen, for the rules of firewalls.
const FirstPort, LastPort = firstPort, firstPort + ports - 1
