function __instar_complete
    set -l line (commandline -cp | string collect)
    set -l candidates (command instar __complete -- "$line" 2>/dev/null </dev/null)
    if set -q candidates[1]
        printf '%s\n' $candidates
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c instar -e
complete -c instar -f -a '(__instar_complete)'
